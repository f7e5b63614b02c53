# Runs in a worker's sandbox, and prints each text that has the form of the key, with its place.
# One decoy in each place shows that the search can find a key there. Takes the time at which the test has begun.
form='scripted-key-[0-9a-f]{32}'
found() { sort -u | sed "s/^/$1 /"; }
decoy=$(printf 'scripted-key-%032d' 0)
echo "$decoy" >~/.decoy
DECOY=$decoy env | grep -aoE "$form" | found variables
DECOY=$decoy sh -c 'cat /proc/[0-9]*/environ /proc/[0-9]*/cmdline' 2>/dev/null | grep -aoE "$form" | found processes
# The key is younger than the system's programs, and than each file that has not changed during the test.
find / \( -path /proc -o -path /usr -o -path /lib \) -prune -o -type f -newerct "@$1" \
    -exec grep -haoE "$form" {} + 2>/dev/null | found files
