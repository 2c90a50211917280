# Tests of alerts.yaml. Run: promtool test rules alerts.test.yaml
# Series have one value for each minute: `1x9` is ten times 1, and `0+2x9` counts up in steps of 2.
# Each check compares all firing alerts, so it also shows that the other rules are silent.
rule_files:
  - alerts.yaml

tests:
  - name: a healthy cluster, and a stopped program of another job
    interval: 1m
    input_series:
      - &up {series: 'up{job="remex", instance="a"}', values: 1x120}
      - {series: 'up{job="web", instance="w"}', values: 0x120}
      - {series: 'process_start_time_seconds{job="web", instance="w"}', values: 0+60x120}
      - {series: 'remex_has_leader{job="remex", instance="a"}', values: 1x120}
      - {series: 'remex_quorum_margin{job="remex", instance="a"}', values: 1x120}
      - {series: 'remex_members{job="remex", instance="a", role="voter"}', values: 3x120}
      - {series: 'remex_peer_connected{job="remex", instance="a", peer="n2"}', values: 1x120}
      - {series: 'remex_peer_lag_entries{job="remex", instance="a", peer="n2"}', values: 500x120}
      - {series: 'process_start_time_seconds{job="remex", instance="a"}', values: 0x120}
      - {series: 'remex_leader_changes_total{job="remex", instance="a"}', values: 1x84 2x35}
      - {series: 'remex_http_requests_total{job="remex", instance="a", route="key", status="2xx"}', values: 0+100x120}
      - {series: 'remex_http_requests_total{job="remex", instance="a", route="key", status="4xx"}', values: 0+100x120}
      - {series: 'remex_http_requests_total{job="remex", instance="a", route="key", status="5xx"}', values: 0+1x120}
      - {series: 'remex_http_requests_total{job="remex", instance="a", route="health", status="5xx"}', values: 0+100x120}
      - {series: 'remex_disk_full{job="remex", instance="a"}', values: 0x120}
      - {series: 'remex_disk_free_bytes{job="remex", instance="a"}', values: 9000000000-10000000x120}
      - {series: 'remex_log_sync_seconds_bucket{job="remex", instance="a", le="0.01"}', values: 0+1000x120}
      - {series: 'remex_log_sync_seconds_bucket{job="remex", instance="a", le="1"}', values: 0+1001x120}
      - {series: 'remex_log_sync_seconds_bucket{job="remex", instance="a", le="+Inf"}', values: 0+1001x120}
      - {series: 'remex_repairs_total{job="remex", instance="a", cause="log"}', values: 0x120}
      - {series: 'remex_state_mismatches_total{job="remex", instance="a"}', values: 0x120}
      - {series: 'remex_backup_failing{job="remex", instance="a"}', values: 0x120}
      - {series: 'remex_backup_late{job="remex", instance="a"}', values: 0x120}
      - {series: 'remex_certificate_expiry_timestamp_seconds{job="remex", instance="a", certificate="node"}', values: 2700000x120}
    promql_expr_test:
      - {eval_time: 2h, expr: 'count_over_time(ALERTS[2h])', exp_samples: []}

  - name: a rolling restart in which each node is down for four minutes, without a pause
    interval: 1m
    input_series:
      - {series: 'up{job="remex", instance="a"}', values: 1x29 0x3 1x60}
      - {series: 'up{job="remex", instance="b"}', values: 1x33 0x3 1x60}
      - {series: 'up{job="remex", instance="c"}', values: 1x37 0x3 1x60}
      - {series: 'process_start_time_seconds{job="remex", instance="a"}', values: 0x29 stale _x3 2040x60}
      - {series: 'remex_has_leader{job="remex", instance="a"}', values: 1x29 stale _x3 0 1x60}
      - {series: 'remex_has_leader{job="remex", instance="c"}', values: 1x29 0 1x6 stale _x3 0 1x60}
      - {series: 'remex_quorum_margin{job="remex", instance="a"}', values: 1x29 stale _x3 -1 0x7 1x60}
      - {series: 'remex_quorum_margin{job="remex", instance="c"}', values: 1x29 0x7 stale _x3 -1 1x60}
      - {series: 'remex_members{job="remex", instance="a", role="voter"}', values: 3x90}
      - {series: 'remex_peer_connected{job="remex", instance="c", peer="n1"}', values: 1x29 0x3 1x60}
      - {series: 'remex_peer_lag_entries{job="remex", instance="c", peer="n1"}', values: 0x29 90000x5 0x60}
      - {series: 'remex_leader_changes_total{job="remex", instance="a"}', values: 9x29 stale _x3 1 3x2 6x60}
      - {series: 'remex_http_requests_total{job="remex", instance="a", route="key", status="2xx"}', values: 0+100x90}
      - {series: 'remex_http_requests_total{job="remex", instance="a", route="key", status="5xx"}', values: 0x29 20x3 40x3 60x60}
      - {series: 'remex_backup_failing{job="remex", instance="a"}', values: 0x29 1x24 0x60}
    promql_expr_test:
      - {eval_time: 90m, expr: 'count_over_time(ALERTS{alertstate="firing"}[90m])', exp_samples: []}

  - name: no job has "remex" in its name
    interval: 1m
    input_series:
      - {series: 'up{job="store", instance="a"}', values: 1x10}
    promql_expr_test:
      - {eval_time: 9m, expr: &firing 'sum without (alertstate, severity) (ALERTS{alertstate="firing"})', exp_samples: []}
      - {eval_time: 10m, expr: *firing, exp_samples: [{labels: '{alertname="RemexNotScraped"}', value: 1}]}

  - name: one cluster is down, and another one works
    interval: 1m
    input_series:
      - *up
      - {series: 'up{job="remex-staging", instance="x"}', values: 0x10}
      - {series: 'up{job="remex-staging", instance="y"}', values: 0x10}
    promql_expr_test:
      - {eval_time: 1m, expr: *firing, exp_samples: []}
      - {eval_time: 10m, expr: *firing, exp_samples: [{labels: '{alertname="RemexClusterDown", job="remex-staging"}', value: 1}]}

  - name: all pods of one cluster are deleted, so that it has no targets
    interval: 1m
    input_series:
      - *up
      - {series: 'up{job="remex-staging", instance="x"}', values: 1x4 stale}
    promql_expr_test:
      - {eval_time: 6m, expr: *firing, exp_samples: []}
      - {eval_time: 7m, expr: *firing, exp_samples: [{labels: '{alertname="RemexClusterDown", job="remex-staging"}', value: 1}]}
      - {eval_time: 70m, expr: *firing, exp_samples: []}

  - name: an isolated node does not learn of later backups
    interval: 1m
    input_series:
      - *up
      - {series: 'remex_has_leader{job="remex", instance="a"}', values: 1x40}
      - {series: 'remex_has_leader{job="remex", instance="b"}', values: 0x40}
      - {series: 'remex_backup_late{job="remex", instance="a"}', values: 0x40}
      - {series: 'remex_backup_late{job="remex", instance="b"}', values: 1x40}
      - {series: 'remex_backup_failing{job="remex", instance="b"}', values: 1x40}
    promql_expr_test:
      - {eval_time: 40m, expr: *firing, exp_samples: [{labels: '{alertname="RemexNodeIsolated", job="remex", instance="b"}', value: 1}]}

  - name: one of three nodes stays down
    interval: 1m
    input_series:
      - *up
      - {series: 'up{job="remex", instance="b"}', values: 0x20}
      - {series: 'remex_peer_connected{job="remex", instance="a", peer="n2"}', values: 0x20}
      - {series: 'remex_peer_lag_entries{job="remex", instance="a", peer="n2"}', values: 90000x20}
      - {series: 'remex_quorum_margin{job="remex", instance="a"}', values: 0x20}
      - {series: 'remex_members{job="remex", instance="a", role="voter"}', values: 3x20}
      # A single node never has a margin.
      - {series: 'remex_quorum_margin{job="remex-single", instance="x"}', values: 0x20}
      - {series: 'remex_members{job="remex-single", instance="x", role="voter"}', values: 1x20}
    promql_expr_test:
      - {eval_time: 4m, expr: *firing, exp_samples: []}
      - {eval_time: 5m, expr: *firing, exp_samples: [&down {labels: '{alertname="RemexNodeDown", job="remex", instance="b"}', value: 1}]}
      - {eval_time: 20m, expr: *firing, exp_samples: [*down, {labels: '{alertname="RemexNoMargin", job="remex"}', value: 1}]}

  - name: two clusters accept no writes, and a third one has an isolated node
    interval: 1m
    input_series:
      - *up
      - {series: 'remex_has_leader{job="remex", instance="a"}', values: 1x5}
      - {series: 'remex_has_leader{job="remex", instance="b"}', values: 0x5}
      - {series: 'remex_quorum_margin{job="remex", instance="a"}', values: 0x5}
      - {series: 'remex_quorum_margin{job="remex", instance="b"}', values: -1x5}
      - {series: 'remex_has_leader{job="remex-leaderless", instance="x"}', values: 0x5}
      - {series: 'remex_has_leader{job="remex-stuck", instance="y"}', values: 1x5}
      - {series: 'remex_quorum_margin{job="remex-stuck", instance="y"}', values: -1x5}
    promql_expr_test:
      - {eval_time: 0m, expr: *firing, exp_samples: []}
      - eval_time: 5m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="RemexNoQuorum", job="remex-leaderless"}', value: 1}
          - {labels: '{alertname="RemexNoQuorum", job="remex-stuck"}', value: 1}
          - {labels: '{alertname="RemexNodeIsolated", job="remex", instance="b"}', value: 1}

  - name: one member is no target anymore, and another one lags
    interval: 1m
    input_series:
      - *up
      - {series: 'remex_peer_connected{job="remex", instance="a", peer="n2"}', values: 0x10}
      - {series: 'remex_peer_connected{job="remex", instance="a", peer="n3"}', values: 1x10}
      - {series: 'remex_peer_lag_entries{job="remex", instance="a", peer="n3"}', values: 20000x10}
    promql_expr_test:
      - {eval_time: 9m, expr: *firing, exp_samples: []}
      - eval_time: 10m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="RemexMemberMissing", job="remex", peer="n2"}', value: 1}
          - {labels: '{alertname="RemexMemberLagging", job="remex", peer="n3"}', value: 1}
    alert_rule_test:
      - eval_time: 10m
        alertname: RemexMemberLagging
        exp_alerts:
          - exp_labels: {job: remex, peer: n3, severity: warning}
            exp_annotations:
              summary: The member n3 of remex lacks 20k log entries.
              description: Run `remex top` to compare the disks and round trips of the members.

  - name: a node restarts every minute, and the leader of another cluster changes every minute
    interval: 1m
    input_series:
      - *up
      - {series: 'process_start_time_seconds{job="remex", instance="a"}', values: 0+60x30}
      - {series: 'process_start_time_seconds{job="remex-staging", instance="x"}', values: 0x30}
      - {series: 'remex_leader_changes_total{job="remex-staging", instance="x"}', values: 0+1x30}
    promql_expr_test:
      - {eval_time: 4m, expr: *firing, exp_samples: []}
      - eval_time: 25m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="RemexNodeRestarts", job="remex", instance="a"}', value: 1}
          - {labels: '{alertname="RemexLeaderUnstable", job="remex-staging"}', value: 1}

  - name: a disk is slow, and a tenth of the requests fail
    interval: 1m
    input_series:
      - *up
      - {series: 'remex_http_requests_total{job="remex", instance="a", route="key", status="2xx"}', values: 0+90x20}
      - {series: 'remex_http_requests_total{job="remex", instance="a", route="key", status="5xx"}', values: 0+10x20}
      - {series: 'remex_log_sync_seconds_bucket{job="remex", instance="a", le="0.1"}', values: 0+90x20}
      - {series: 'remex_log_sync_seconds_bucket{job="remex", instance="a", le="1"}', values: 0+100x20}
      - {series: 'remex_log_sync_seconds_bucket{job="remex", instance="a", le="+Inf"}', values: 0+100x20}
    promql_expr_test:
      - {eval_time: 9m, expr: *firing, exp_samples: []}
      - eval_time: 20m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="RemexRequestsFailing", job="remex"}', value: 1}
          - {labels: '{alertname="RemexDiskSlow", job="remex", instance="a"}', value: 1}

  - name: one disk is full, one has little space, and one fills quickly
    interval: 1m
    input_series:
      - *up
      - {series: 'remex_disk_full{job="remex", instance="a"}', values: 1x40}
      - {series: 'remex_disk_free_bytes{job="remex", instance="a"}', values: 500000000x40}
      - {series: 'remex_disk_free_bytes{job="remex", instance="b"}', values: 900000000x40}
      - {series: 'remex_disk_free_bytes{job="remex", instance="c"}', values: 90000000000-1000000000x40}
    promql_expr_test:
      - {eval_time: 0m, expr: *firing, exp_samples: []}
      - eval_time: 40m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="RemexDiskFull", job="remex", instance="a"}', value: 1}
          - {labels: '{alertname="RemexDiskNearlyFull", job="remex", instance="b"}', value: 1}
          - {labels: '{alertname="RemexDiskNearlyFull", job="remex", instance="c"}', value: 1}

  - name: a running node finds a mismatch and repairs its data, and another node does so before its first scrape
    interval: 1m
    input_series:
      - *up
      - {series: 'remex_state_mismatches_total{job="remex", instance="a"}', values: 0x4 1x115}
      - {series: 'remex_repairs_total{job="remex", instance="a", cause="engine"}', values: 0x4 1x115}
      - {series: 'remex_repairs_total{job="remex", instance="b", cause="log"}', values: _x5 1x115}
      - {series: 'process_start_time_seconds{job="remex", instance="b"}', values: _x5 300x115}
    promql_expr_test:
      - {eval_time: 4m, expr: *firing, exp_samples: []}
      - eval_time: 5m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="RemexStateMismatch", job="remex", instance="a"}', value: 1}
          - {labels: '{alertname="RemexDataRepaired", job="remex", instance="a", cause="engine"}', value: 1}
          - {labels: '{alertname="RemexDataRepaired", job="remex", instance="b", cause="log"}', value: 1}
      - {eval_time: 2h, expr: *firing, exp_samples: []}

  - name: backups fail and become late, and a certificate has 10 days left
    interval: 1m
    input_series:
      - *up
      - {series: 'remex_has_leader{job="remex", instance="a"}', values: 1x60}
      - {series: 'remex_backup_failing{job="remex", instance="a"}', values: 1x60}
      - {series: 'remex_backup_failing{job="remex", instance="b"}', values: 1x60}
      - {series: 'remex_backup_late{job="remex", instance="a"}', values: 0x29 1x30}
      - {series: 'remex_certificate_expiry_timestamp_seconds{job="remex", instance="a", certificate="ca"}', values: 864000x60}
    promql_expr_test:
      - {eval_time: 29m, expr: *firing, exp_samples: []}
      - eval_time: 1h
        expr: *firing
        exp_samples:
          - {labels: '{alertname="RemexBackupFailing", job="remex"}', value: 1}
          - {labels: '{alertname="RemexBackupLate", job="remex"}', value: 1}
          - {labels: '{alertname="RemexCertificateExpires", job="remex", instance="a", certificate="ca"}', value: 1}

  - name: the importer of a mirror stops
    interval: 1m
    input_series:
      - *up
      - {series: 'remex_mirror_lag_seconds{job="remex", instance="a"}', values: 1x9 1+60x10}
    promql_expr_test:
      - {eval_time: 9m, expr: *firing, exp_samples: []}
      - eval_time: 15m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="RemexMirrorLags", job="remex"}', value: 1}

  - name: an alarm, a quota that refuses a client every four minutes, a single burst, and a slow start
    interval: 1m
    input_series:
      - *up
      - {series: 'remex_refusing{job="remex", instance="a", cause="alarm_nospace", severity="critical"}', values: 1x4 0x25}
      - {series: 'remex_refusing{job="remex", instance="b", cause="alarm_nospace", severity="critical"}', values: 1x4 0x25}
      - {series: 'remex_refusing{job="remex", instance="a", cause="disk_full", severity="critical"}', values: 1x30}
      - {series: 'remex_refusing{job="remex", instance="a", cause="quota_exceeded", severity="warning"}', values: 1 0x2 1 0x2 1 0x21}
      - {series: 'remex_refusing{job="remex", instance="a", cause="overloaded", severity="warning"}', values: 1x1 0x28}
      - {series: 'remex_refusing{job="remex", instance="b", cause="not_ready", severity="warning"}', values: 1x5 0x24}
    promql_expr_test:
      - eval_time: 1m
        expr: *firing
        exp_samples: [{labels: '{alertname="RemexClientsBlocked", job="remex", cause="alarm_nospace"}', value: 1}]
      - eval_time: 10m
        expr: *firing
        exp_samples: [{labels: '{alertname="RemexClientsRefused", job="remex", instance="a", cause="quota_exceeded"}', value: 1}]
      - {eval_time: 15m, expr: *firing, exp_samples: []}
