# What the plays leave behind for Prometheus, which runs on Olga's machine.
# shellcheck shell=bash

# Prints the first value of a query.
measured() { curl --silent --get 127.0.0.1:9090/api/v1/query --data-urlencode "query=$1" | jq -r '"is \(.data.result[0].value[1])."'; }

is_monitored() {
    local job target
    cp public/prometheus.yml tool/usr/share/doc/redlatch/examples/alerts.yml .
    prometheus --config.file prometheus.yml --storage.tsdb.path "$(mktemp -d -p .)" --web.listen-address 127.0.0.1:9090 2>prometheus.log &
    job=$!
    for target in n1.example.com:17402 sentinel.example.com:17601 v4.example.com:17490; do
        ! curl --silent --max-time 1 --interface 10.77.0.40 "$target/metrics" >answer || fail "another host can read $target"
    done
    expect 0 leaves on v4 redlatch snapshot verify /var/lib/redlatch-backup/organism
    on v4 systemctl --quiet is-active redlatch-backup.timer || fail 'no timer repeats the backup'
    expect 3 'no subject is enrolled' on v4 redlatch --config /etc/redlatch/watcher/client.toml propose builds --node any
    same "$(ask '.service_builds | length >= 3' upgrade check)" true "the list of the services' builds"

    await 'is 12.' measured 'sum(up)'
    await 'is 0.' measured 'sum(redlatch_health_problems_count)'
    await 'is 1.' measured 'count(redlatch_health_backup_age_milliseconds)'
    await 'is 11.' measured 'count(count by (instance) (redlatch_disk_low_count))'
    await /watcher ask .reported_backups status
    kill $job && wait $job
}
