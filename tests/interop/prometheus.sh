#!/usr/bin/env bash
# Prometheus accepts the alerting rules and every query of the Grafana board. Made-up series of faults raise their
# alerts. Needs `promtool` in PATH.
set -euo pipefail
config="$(cd "$(dirname "${BASH_SOURCE[0]}")/../../deploy/config" && pwd)"
work="$(mktemp -d)"
trap 'rm -rf "$work"' EXIT
cd "$work"

{
    printf 'groups:\n- name: board\n  rules:\n'
    grep -o '"expr": ".*"' "$config/grafana.json" | awk '{ print "  - { record: query_" NR ", " $0 " }" }'
} >board.yml
promtool check rules "$config/alerts.yml" board.yml

cat >test.yml <<END
rule_files: ["$config/alerts.yml"]
tests:
  - interval: 1m
    input_series:
      - series: redlatch_sentinel_outbox_oldest_age_milliseconds
        values: 0 20000 80000
    alert_rule_test:
      - eval_time: 1m
        alertname: RedlatchRedNotClosed
      - eval_time: 2m
        alertname: RedlatchRedNotClosed
        exp_alerts:
          - exp_annotations:
              summary: A RED is not latched, or its stop is not complete, after 30 seconds
  - interval: 1m
    input_series:
      - series: redlatch_builds_unlisted_count{instance="n1"}
        values: 0 0 1 0 0 0 0 0
      - series: redlatch_builds_unlisted_count{instance="n2"}
        values: 0 0 0 0 1 0 0 0
    alert_rule_test:
      - eval_time: 1m
        alertname: RedlatchBuildUnlisted
      # No node leads in this minute.
      - eval_time: 3m
        alertname: RedlatchBuildUnlisted
        exp_alerts:
          - exp_annotations:
              summary: A party runs a build that is not in the roster's list
              description: "\`redlatch status\` names a node or verifier, and the metric's instance another service. docs/operate/upgrade.md says what to do."
      - eval_time: 7m
        alertname: RedlatchBuildUnlisted
  - interval: 1m
    input_series:
      - series: redlatch_health_problems_count{effect="stopped"}
        values: 0 0 1
      - series: redlatch_health_problems_count{effect="unavailable"}
        values: 1 0 1 1
    alert_rule_test:
      - eval_time: 2m
        alertname: RedlatchUnavailable
      - eval_time: 2m
        alertname: RedlatchStopped
        exp_alerts:
          - exp_annotations:
              runbook_url: file:///usr/share/doc/redlatch/docs/runbook/mistaken-red.md
              summary: A RED is open, or something is stopped
      - eval_time: 3m
        alertname: RedlatchUnavailable
        exp_alerts:
          - exp_annotations:
              summary: Nothing can land in a repository, or a RED would not get through
              description: "\`redlatch status\` names the party that is missing."
  - interval: 1m
    input_series:
      - series: redlatch_brain_oldest_wait_milliseconds
        values: 0+60000x6 0
      - series: redlatch_brain_wait_seconds_bucket{kind="write",le="5"}
        values: 0+8x15
      - series: redlatch_brain_wait_seconds_bucket{kind="write",le="15"}
        values: 0+10x15
      - series: redlatch_brain_wait_seconds_bucket{kind="write",le="+Inf"}
        values: 0+10x15
    alert_rule_test:
      - eval_time: 5m
        alertname: RedlatchBrainJobWaits
      - eval_time: 6m
        alertname: RedlatchBrainJobWaits
        exp_alerts:
          - exp_annotations:
              summary: An ingest has waited for five minutes, so the brain's answers may lag
              description: Read the brain's /readyz. If no job is late, raise workers in brain.toml.
      - eval_time: 7m
        alertname: RedlatchBrainJobWaits
      - eval_time: 9m
        alertname: RedlatchBrainCallsWait
      - eval_time: 12m
        alertname: RedlatchBrainCallsWait
        exp_alerts:
          - exp_labels: { kind: write }
            exp_annotations:
              summary: A tenth of the brain's reads or writes wait for more than five seconds
              description: If only writes wait, check the disk. Otherwise raise loaded_max or workers in brain.toml.
END

# fires ALERT SERIES HEALTHY FAULTY: the series is healthy for 20 minutes, and then faulty. Only the fault raises the alert.
fires() {
    local count="count(ALERTS{alertname=\"Redlatch$1\", alertstate=\"firing\"})"
    cat >>test.yml <<END
  - interval: 1m
    input_series: [{series: '$2', values: $3x20 $4}]
    promql_expr_test:
      - {eval_time: 20m, expr: '$count'}
      - {eval_time: 35m, expr: '$count', exp_samples: [{labels: "{}", value: 1}]}
END
}
fires Degraded 'redlatch_health_problems_count{effect="degraded"}' 0 1+0x15
fires RoutineOverdue redlatch_routine_is_overdue 0 1+0x15
fires PartyDown 'redlatch_health_party_is_down{role="node",name="n1"}' 0 1+0x15
fires WatcherDown redlatch_health_problems_count 0 stale
fires MetricsMissing 'up{job="redlatch"}' 1 0+0x15
fires BackupOld redlatch_health_backup_age_milliseconds 90000000 94000000+0x15
# The watcher comes up, and has no backup.
fires BackupOld 'redlatch_health_party_is_down{group="watchers",name="n1"}' _ '_ 0+0x15'
fires DiskLow redlatch_disk_low_count 0 1+0x15
fires PartyCertificateExpires redlatch_health_certificate_expiry_milliseconds 2700000000 2500000000+0x15
promtool test rules test.yml
