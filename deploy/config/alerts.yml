# Alerting rules for Prometheus. List this file under `rule_files`. docs/reference/metrics.md explains the metrics.
groups:
  - name: redlatch-health
    # `redlatch console watch` serves these metrics. They are the verdict of `redlatch status`.
    interval: 5s
    rules:
      - alert: RedlatchStopped
        expr: max(redlatch_health_problems_count{effect="stopped"}) > 0
        annotations:
          runbook_url: file:///usr/share/doc/redlatch/docs/runbook/mistaken-red.md
          summary: "A RED is open, or something is stopped"
      - alert: RedlatchUnavailable
        expr: max(redlatch_health_problems_count{effect="unavailable"}) > 0
        for: 15s
        annotations:
          summary: "Nothing can land in a repository, or a RED would not get through"
          description: "`redlatch status` names the party that is missing."
      - alert: RedlatchDegraded
        expr: max(redlatch_health_problems_count{effect=~"degraded|attention"}) > 0
        for: 1m
        annotations:
          summary: "Landings pass, but one more fault may end that"
          description: "`redlatch status` names the fault."
      - alert: RedlatchPartyDown
        expr: max by (role, name) (redlatch_health_party_is_down) == 1
        for: 30s
        annotations:
          runbook_url: file:///usr/share/doc/redlatch/docs/runbook/README.md
          summary: "The {{ $labels.role }} {{ $labels.name }} is down"
      - alert: RedlatchWatcherDown
        expr: absent(redlatch_health_problems_count)
        for: 30s
        annotations:
          summary: "No watcher answers, so a stop or an outage may raise no alert"
          description: "`journalctl -u redlatch-watcher` says why. See docs/operate/monitoring.md."
      - alert: RedlatchMetricsMissing
        expr: up{job=~"redlatch.*"} == 0
        for: 30s
        annotations:
          summary: "Prometheus cannot read the metrics of {{ $labels.instance }}"
          description: "The process is down, or its port is closed. Run `redlatch doctor` on its host."
  - name: redlatch-routines
    rules:
      - alert: RedlatchRoutineOverdue
        expr: redlatch_routine_is_overdue == 1
        for: 1m
        annotations:
          summary: "The routine {{ $labels.routine }} of {{ $labels.instance }} keeps failing, or hangs"
          description: "Its /readyz and its log say why. See docs/operate/monitoring.md#background-routines."
  - name: redlatch-stop-path
    rules:
      - alert: RedlatchEpochBumps
        # Each bump voids all permissions issued before it. Every node counts the bumps that it applies.
        expr: max by (cause) (increase(redlatch_autonomy_epoch_bumps_total[1h])) > 3
        annotations:
          summary: >-
            The autonomy epoch was raised {{ $value | printf "%.0f" }} times within an hour by {{ $labels.cause }}
          description: >-
            Each time, running work loses its permission. `redlatch red show` lists the latches with their causes.
      - alert: RedlatchStopPathUnproven
        expr: min(redlatch_stop_path_age_milliseconds) > 180000
        annotations:
          runbook_url: file:///usr/share/doc/redlatch/docs/runbook/lost-sentinel.md
          summary: "No test pulse of the sentinel has reached the journal for three minutes"
          description: "After five minutes nothing positive is decided. The sentinel's /readyz says what is missing."
      - alert: RedlatchRedNotClosed
        expr: redlatch_sentinel_outbox_oldest_age_milliseconds > 30000
        annotations:
          summary: "A RED is not latched, or its stop is not complete, after 30 seconds"
      - alert: RedlatchSentinelSilent
        expr: redlatch_sentinel_beat_age_milliseconds > 1000
        for: 10s
        annotations:
          runbook_url: file:///usr/share/doc/redlatch/docs/runbook/lost-actuator.md
          summary: "The actuator does not answer the sentinel's beats, so executors with a hold line refuse pushes"
      - alert: RedlatchGateNotAsked
        expr: redlatch_gate_is_asked == 0
        for: 1m
        annotations:
          summary: "Git does not ask the git gate of a repository, or no push passes"
          description: >-
            Refs may move without the gate, even after a RED. The log of `redlatch gate watch` says why. docs/operate/gate.md
            lists the causes.
      - alert: RedlatchRepositoryDrifts
        expr: redlatch_gate_moved_refs_count > 0 or redlatch_relay_moved_refs_count > 0 or redlatch_relay_is_protected == 0
        for: 1m
        annotations:
          summary: "A ref has moved without its git gate, or a forge does not show its protection"
          description: "`redlatch status` says what has happened. docs/operate/gate.md says how to go on."
      - alert: RedlatchMeasuringFailed
        expr: redlatch_runner_is_measuring_failed == 1
        for: 5m
        annotations:
          summary: "{{ $labels.instance }} cannot measure agents or report their errors"
          description: "Its /readyz says why. An agent with too many errors may keep its tier."
  - name: redlatch-settings
    rules:
      - alert: RedlatchSettingHasNoEffect
        expr: redlatch_config_flaws_count > 0
        annotations:
          summary: "A setting of {{ $labels.instance }} cannot do what it says, such as a rule that forbids nothing"
          description: "`config check` on that host names the setting, and what to write."
      - alert: RedlatchTokenFails
        expr: redlatch_token_faults_count > 0
        annotations:
          summary: "The token of {{ $labels.instance }} does not sign, so this party is down"
          description: "Its /readyz says why. docs/operate/tokens.md says what to do."
      - alert: RedlatchBuildUnlisted
        # Only the leader counts the verifiers. The window keeps the alert through a change of the leader.
        expr: max(max_over_time(redlatch_builds_unlisted_count[2m])) > 0
        annotations:
          summary: "A party runs a build that is not in the roster's list"
          description: "`redlatch status` names a node or verifier, and the metric's instance another service. docs/operate/upgrade.md says what to do."
  - name: redlatch-backup
    rules:
      - alert: RedlatchBackupOld
        # The second part finds a watcher of the playbooks that reads the organism, and has no usable backup.
        expr: redlatch_health_backup_age_milliseconds > 26 * 3600 * 1000 or (count without (role, name) (redlatch_health_party_is_down{group="watchers"}) unless redlatch_health_backup_age_milliseconds)
        for: 10m
        annotations:
          summary: "{{ $labels.instance }} has no verified backup from the last 26 hours"
          description: "`journalctl -u redlatch-backup` says why. See docs/operate/backup.md."
      # The next two rules serve a host without a watcher. They need its node exporter, with the systemd collector.
      - alert: RedlatchBackupFailed
        expr: node_systemd_unit_state{name="redlatch-backup.service", state="failed"} == 1
        annotations:
          summary: "The journal was not saved, or the saved journal is not good"
          description: "`journalctl -u redlatch-backup` says why, and names the first bad leaf. See docs/operate/backup.md."
      - alert: RedlatchBackupMissing
        expr: time() - node_systemd_timer_last_trigger_seconds{name="redlatch-backup.timer"} > 2 * 86400
        annotations:
          summary: "The journal was not saved for two days"
  - name: redlatch-disks
    rules:
      - alert: RedlatchNodeQuarantined
        expr: redlatch_node_is_quarantined == 1
        annotations:
          runbook_url: file:///usr/share/doc/redlatch/docs/runbook/lost-node.md
          summary: "{{ $labels.instance }} is in quarantine: {{ $labels.cause }}"
          description: "The node does not vote. `redlatch status` shows what it has found, and where the evidence is."
      - alert: RedlatchDiskLow
        expr: redlatch_disk_low_count > 0
        annotations:
          runbook_url: file:///usr/share/doc/redlatch/docs/runbook/full-disk.md
          summary: "{{ $labels.instance }} has little free space in {{ $labels.folder }}"
      - alert: RedlatchDiskNearlyFull
        expr: redlatch_store_used_bytes / redlatch_store_limit_bytes > 0.8
        for: 5m
        annotations:
          runbook_url: file:///usr/share/doc/redlatch/docs/runbook/full-disk.md
          summary: "The store of {{ $labels.instance }} takes {{ $value | humanizePercentage }} of its space"
          description: >-
            At 100% the node accepts only stops. Give it space, or an archive folder for old leaves. docs/operate/monitoring.md
            says how.
      - alert: RedlatchDiskFull
        expr: redlatch_store_used_bytes >= redlatch_store_limit_bytes and redlatch_store_used_bytes > 0
        annotations:
          runbook_url: file:///usr/share/doc/redlatch/docs/runbook/full-disk.md
          summary: "{{ $labels.instance }} accepts only stops, because its disk is full"
      - alert: RedlatchGrantRunsOut
        expr: max(redlatch_grants_running_out_count) > 0
        for: 5m
        annotations:
          summary: "{{ $value }} grants have little budget or time left"
          description: "`redlatch status` names each one, with the command that renews it."
      - alert: RedlatchArchiveUnusable
        expr: redlatch_archive_is_usable == 0
        for: 5m
        annotations:
          summary: "{{ $labels.instance }} cannot read or move old leaves"
          description: "`redlatch status` says why. The node works, and other nodes have the same leaves."
  - name: redlatch-brain
    rules:
      - alert: RedlatchBrainJobWaits
        expr: redlatch_brain_oldest_wait_milliseconds > 300000
        annotations:
          summary: An ingest has waited for five minutes, so the brain's answers may lag
          description: Read the brain's /readyz. If no job is late, raise workers in brain.toml.
      - alert: RedlatchBrainCallsWait
        expr: histogram_quantile(0.9, rate(redlatch_brain_wait_seconds_bucket{kind!="ingest"}[5m])) > 5
        for: 10m
        annotations:
          summary: A tenth of the brain's reads or writes wait for more than five seconds
          description: If only writes wait, check the disk. Otherwise raise loaded_max or workers in brain.toml.
  - name: redlatch-certificates
    rules:
      - alert: RedlatchCertificateExpires
        expr: redlatch_tls_certificate_expiry_milliseconds / 1000 - time() < 30 * 86400
        annotations:
          runbook_url: file:///usr/share/doc/redlatch/docs/runbook/expired-certificate.md
          summary: "The TLS certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
          description: >-
            Issue a new one for the same key and reload the process. After the expiry only REDs still get through.
      - alert: RedlatchPartyCertificateExpires
        # The watcher also knows the certificates of parties that have no metrics.
        expr: min by (holder) (redlatch_health_certificate_expiry_milliseconds) / 1000 - time() < 30 * 86400
        annotations:
          runbook_url: file:///usr/share/doc/redlatch/docs/runbook/expired-certificate.md
          summary: "The TLS certificate of {{ $labels.holder }} expires in {{ $value | humanizeDuration }}"
      - alert: RedlatchCertificateReloadRefused
        expr: increase(redlatch_tls_certificate_reloads_total{result="refused"}[1h]) > 0
        annotations:
          runbook_url: file:///usr/share/doc/redlatch/docs/runbook/expired-certificate.md
          summary: "{{ $labels.instance }} has refused a new TLS certificate and still uses the old one"
          description: "Its /readyz says why."
