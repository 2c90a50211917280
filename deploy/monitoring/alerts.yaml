# Alert rules for Prometheus. The label `job` identifies a cluster, and must contain the word "remex".
# A rolling restart raises no alert if each node is back within five minutes.
# To test a change, run: promtool test rules alerts.test.yaml
groups:
  - name: remex-availability
    rules:
      - alert: RemexNotScraped
        expr: absent(up{job=~".*remex.*"})
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Prometheus has no targets in a job with "remex" in its name, so it cannot detect a stopped node.
          description: Rename the job or correct its targets. Then run `promtool check config prometheus.yaml`.

      # Deleted and pending pods are no targets. So a job that has lost all its targets raises this alert for an hour.
      - alert: RemexClusterDown
        expr: max by (job) (max_over_time(up{job=~".*remex.*"}[1h])) unless on (job) up == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: Prometheus cannot scrape any node of {{ $labels.job }}.
          description: >-
            Run `remex doctor`. If the cluster works, the page Targets of Prometheus shows the cause.
            After status 401, create a new token with `remex auth token create prometheus --ttl 3650d`.

      - alert: RemexNodeDown
        expr: up{job=~".*remex.*"} == 0 and on (job) max by (job) (up) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Prometheus cannot scrape the node {{ $labels.instance }} of {{ $labels.job }}.
          description: Start the node, or read its log. Then run `remex doctor`.

      # The maximum is the view of the best connected node, so a single isolated node does not raise this alert.
      - alert: RemexNoQuorum
        expr: max by (job) (remex_has_leader) == 0 or max by (job) (remex_quorum_margin) < 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The cluster {{ $labels.job }} has no quorum or no leader, so it accepts no writes.
          description: Run `remex status`, and start the members that it names.

      # One or two voters never have a margin. The margin of larger clusters can be 0 during a whole rolling restart.
      - alert: RemexNoMargin
        expr: |-
          max by (job) (remex_quorum_margin) == 0
          and on (job) max by (job) (remex_members{role="voter"}) >= 3
        for: 20m
        labels: {severity: critical}
        annotations:
          summary: The next failure of a voter stops all writes of {{ $labels.job }}.
          description: Run `remex doctor`, and repair or replace the member that it names.

      - alert: RemexNodeIsolated
        expr: remex_has_leader == 0 and on (job) max by (job) (remex_has_leader) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The node {{ $labels.instance }} has no contact to the leader of {{ $labels.job }}.
          description: Run `remex doctor`, and check the network between the nodes.

      # A deleted pod is no target of Prometheus, so RemexNodeDown cannot report it.
      - alert: RemexMemberMissing
        expr: max by (job, peer) (remex_peer_connected) == 0 unless on (job) up == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: No node of {{ $labels.job }} is connected to the member {{ $labels.peer }}.
          description: Start the member. If it is lost permanently, run `remex cluster remove {{ $labels.peer }}`.

      - alert: RemexMemberLagging
        expr: max by (job, peer) (remex_peer_lag_entries > 10000 and remex_peer_connected == 1)
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The member {{ $labels.peer }} of {{ $labels.job }} lacks {{ $value | humanize }} log entries.
          description: Run `remex top` to compare the disks and round trips of the members.

      - alert: RemexNodeRestarts
        expr: changes(process_start_time_seconds{job=~".*remex.*"}[30m]) > 4
        labels: {severity: warning}
        annotations:
          summary: The node {{ $labels.instance }} of {{ $labels.job }} has restarted {{ $value }} times in 30 minutes.
          description: Read its log, and check its memory limit. Run `remex config check` with the options of the node.

      # Each step of a rolling restart can change the leader.
      - alert: RemexLeaderUnstable
        expr: |-
          max by (job) (increase(remex_leader_changes_total[15m])) > 4
          unless on (job) time() - process_start_time_seconds < 20 * 60
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The leader of {{ $labels.job }} changes often, although no node has restarted.
          description: Run `remex doctor` to find slow disks. If the network is slow, raise `--election-timeout`.

      - alert: RemexRequestsFailing
        expr: |-
          sum by (job) (rate(remex_http_requests_total{status="5xx", route!~"health|node"}[5m]))
          / sum by (job) (rate(remex_http_requests_total{route!~"health|node"}[5m])) > 0.05
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanizePercentage }} of the requests to {{ $labels.job }} fail with a server error."
          description: Run `remex doctor`. If it finds nothing, read the logs of the nodes.

      # The nodes define the causes and their severities. A missing leader and a full disk have their own alerts.
      - alert: RemexClientsBlocked
        expr: max by (job, cause) (remex_refusing{severity="critical", cause!~"no_leader|disk_full"}) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The cluster {{ $labels.job }} refuses clients until an operator acts ({{ $labels.cause }}).
          description: Run `remex doctor`, which prints the cause and the command that ends it.

      # A single burst raises no alert, but a client that is refused every few minutes does.
      - alert: RemexClientsRefused
        expr: max_over_time(remex_refusing{severity="warning"}[4m]) == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The node {{ $labels.instance }} of {{ $labels.job }} refuses some clients ({{ $labels.cause }}).
          description: Run `remex doctor` as root of the cluster, to see the limit and what helps.

  - name: remex-data
    rules:
      - alert: RemexDiskFull
        expr: remex_disk_full == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The disk of the node {{ $labels.instance }} of {{ $labels.job }} is full.
          description: Enlarge the disk or delete keys. `remex doctor` shows how much space must become free.

      # A disk is full below its reserve of at most 640 MiB. Disks of less than 2.5 GiB need a lower threshold.
      - alert: RemexDiskNearlyFull
        expr: |-
          (remex_disk_free_bytes < 2 ^ 30 or predict_linear(remex_disk_free_bytes[1h], 4 * 3600) < 0)
          unless remex_disk_full == 1
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: The disk of the node {{ $labels.instance }} of {{ $labels.job }} has less than 1 GiB free, or is full within 4 hours.
          description: Run `remex status` to see the size of the data. Then enlarge the disk, delete keys, or lower `history-bytes`.

      - alert: RemexDiskSlow
        expr: histogram_quantile(0.99, rate(remex_log_sync_seconds_bucket[5m])) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The node {{ $labels.instance }} of {{ $labels.job }} needs up to {{ $value | humanizeDuration }} to sync its log.
          description: Run `remex doctor`, which tests the disks. `--log-dir` puts the log on a faster disk.

      # Most repairs happen at the start, before Prometheus has seen the counter at 0.
      - alert: RemexDataRepaired
        expr: |-
          increase(remex_repairs_total[1h]) > 0
          or (remex_repairs_total > 0 and ignoring (cause) time() - process_start_time_seconds < 3600)
        labels: {severity: warning}
        annotations:
          summary: The node {{ $labels.instance }} of {{ $labels.job }} has repaired damaged data ({{ $labels.cause }}).
          description: Check the disk, and run `remex doctor`. Then delete the folder `set-aside` in the data directory, unless it has a file `losses`.

      - alert: RemexStateMismatch
        expr: increase(remex_state_mismatches_total[1h]) > 0
        labels: {severity: critical}
        annotations:
          summary: The node {{ $labels.instance }} has found that the members of {{ $labels.job }} have different data.
          description: Run `remex snapshot save mismatch.snapshot`, keep the logs of all nodes, and report this defect.

      # A restart can interrupt a backup. The leader retries it within 15 minutes.
      # A node without a leader does not learn of later backups, so both rules ignore it.
      - alert: RemexBackupFailing
        expr: max by (job) (remex_backup_failing and remex_has_leader == 1) == 1
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: The scheduled backup of {{ $labels.job }} fails.
          description: Run `remex backup schedule` to see the error.

      - alert: RemexBackupLate
        expr: max by (job) (remex_backup_late and remex_has_leader == 1) == 1
        for: 15m
        labels: {severity: critical}
        annotations:
          summary: The scheduled backup of {{ $labels.job }} is overdue, or paused after a restore.
          description: Run `remex doctor` to see the cause, and the time of the last good backup.

      # Kubernetes compacts revisions that are five minutes old, and the history of the mirror then gets a gap.
      - alert: RemexMirrorLags
        expr: min by (job) (remex_mirror_lag_seconds) > 60
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: The mirror {{ $labels.job }} is more than a minute behind its etcd.
          description: Run `remex doctor` to see the cause.

      # The delay leaves time for tools that renew a certificate 30 days before it expires.
      - alert: RemexCertificateExpires
        expr: remex_certificate_expiry_timestamp_seconds - time() < 30 * 86400
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: The {{ $labels.certificate }} certificate on {{ $labels.instance }} of {{ $labels.job }} has expired, or expires within 30 days.
          description: Run `remex doctor`, which prints the expiry and the command that renews the certificate.
