# `gate rehearse` on a scratch repository.
# shellcheck shell=bash disable=SC2154 # gitea.sh and its other parts set the variables.

a_rehearsal_leaves_nothing() {
    local scratch=repos/team/scratch before
    local login=(--forge gitea --authority "$work/ca.pem" --token-file "$work/relay.token" --admin-token-file "$work/administrator.token")
    footprint() {
        for list in branch_protections tag_protections collaborators labels 'issues?state=open'; do api team GET "$scratch/$list"; done
        api team GET "$scratch" | jq .allow_manual_merge
        git ls-remote "$origin/team/scratch.git" 'refs/heads/*' 'refs/tags/*' 'refs/redlatch/*'
    }
    api team POST user/repos '{"name":"scratch","auto_init":true,"private":true}' >"$work/answer"
    api team PUT "$scratch/collaborators/agent" '{"permission":"read"}'
    before="$(footprint)"
    XDG_STATE_HOME="$work/state" expect 0 '"cleaned_up":true' redlatch -o json gate rehearse "$origin/team/scratch.git" "${login[@]}"
    same "$(grep '^{' "$work/answer" | jq -r '.assumptions[] | select(.result != "holds") | .name, .result' | xargs)" \
        'watch limited unchanged limited' "the results other than holds"
    same "$(footprint)" "$before" "the scratch repository after a rehearsal"
    XDG_STATE_HOME="$work/state" expect 3 'a rehearsal would change' redlatch gate rehearse "$url" --yes "${login[@]}"
}
