#!/usr/bin/env bash
# Prometheus accepts the alerting rules and every query of the Grafana board. A stop, an outage and an unlisted build
# raise their alerts. Needs `promtool` in PATH.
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
END
promtool test rules test.yml
