# Unit tests of clawd.rules.yml: promtool test rules clawd.rules.test.yml
rule_files: [clawd.rules.yml]
evaluation_interval: 1m
tests:
  - name: nothing fires while all is well
    interval: 1m
    input_series:
      - {series: 'up{job="clawd",instance="a:8080"}', values: '1x600'}
      - {series: 'up{job="clawd",instance="b:8080"}', values: '1x600'}
      - {series: 'clawd_node_degraded{job="clawd",instance="a:8080",reason="clock"}', values: '0x600'}
      - {series: 'clawd_peer_staleness_seconds{job="clawd",instance="a:8080",peer="b"}', values: '1x600'}
      - {series: 'clawd_peer_behind_seconds{job="clawd",instance="a:8080",peer="b"}', values: '1x600'}
      - {series: 'clawd_peer_clock_skew_seconds{job="clawd",instance="a:8080",peer="b"}', values: '0.01x600'}
      - {series: 'clawd_peers_alive{job="clawd",instance="a:8080"}', values: '1x600'}
      - {series: 'clawd_peers_alive{job="clawd",instance="b:8080"}', values: '1x600'}
      - {series: 'clawd_build_info{job="clawd",instance="a:8080",version="v1"}', values: '1x600'}
      - {series: 'clawd_build_info{job="clawd",instance="b:8080",version="v1"}', values: '1x600'}
      - {series: 'clawd_disk_free_bytes{job="clawd",instance="a:8080"}', values: '50x600'}
      - {series: 'clawd_disk_size_bytes{job="clawd",instance="a:8080"}', values: '100x600'}
      - {series: 'clawd_durability_degraded{job="clawd",instance="a:8080"}', values: '0x600'}
      - {series: 'clawd_flush_duration_seconds_bucket{job="clawd",instance="a:8080",le="0.01"}', values: '0+100x600'}
      - {series: 'clawd_flush_duration_seconds_bucket{job="clawd",instance="a:8080",le="+Inf"}', values: '0+100x600'}
      - {series: 'clawd_http_requests_total{job="clawd",instance="a:8080",route="/v1/kv",method="GET",code="200"}', values: '0+100x600'}
      - {series: 'clawd_http_requests_total{job="clawd",instance="a:8080",route="/v1/consume",method="POST",code="429"}', values: '0+100x600'}
      - {series: 'clawd_http_request_duration_seconds_bucket{job="clawd",instance="a:8080",route="/v1/consume",le="0.001"}', values: '0+100x600'}
      - {series: 'clawd_http_request_duration_seconds_bucket{job="clawd",instance="a:8080",route="/v1/consume",le="+Inf"}', values: '0+100x600'}
      - {series: 'clawd_limiter_decisions_total{job="clawd",instance="a:8080",result="allowed"}', values: '0+900x600'}
      - {series: 'clawd_limiter_decisions_total{job="clawd",instance="a:8080",result="denied"}', values: '0+100x600'}
      - {series: 'clawd_audit_repaired_rows_total{job="clawd",instance="a:8080"}', values: '0x600'}
      - {series: 'clawd_merge_rejected_total{job="clawd",instance="a:8080",reason="malformed"}', values: '0x600'}
      - {series: 'clawd_merge_rejected_total{job="clawd",instance="a:8080",reason="forgotten"}', values: '0+1x600'}
      - {series: 'clawd_refill_pool_fallback{job="clawd",instance="a:8080",tenant="default",pool="llm"}', values: '1x600'}
      - {series: 'clawd_refill_pool_fallback{job="clawd",instance="b:8080",tenant="default",pool="llm"}', values: '0x600'}
      - {series: 'clawd_rights_unreachable_denials_total{job="clawd",instance="a:8080"}', values: '3x600'}
      - {series: 'clawd_rights_closed_denials_total{job="clawd",instance="a:8080"}', values: '0x600'}
      - {series: 'clawd_rights_awaited_nodes{job="clawd",instance="a:8080"}', values: '0x600'}
      - {series: 'clawd_rights_unusable_ratio{job="clawd",instance="a:8080"}', values: '0x600'}
      - {series: 'process_open_fds{job="clawd",instance="a:8080"}', values: '100x600'}
      - {series: 'process_max_fds{job="clawd",instance="a:8080"}', values: '1000x600'}
      - {series: 'process_start_time_seconds{job="clawd",instance="a:8080"}', values: '5x600'}
    promql_expr_test:
      - expr: 'ALERTS'
        eval_time: 10h
        exp_samples: []
      - expr: 'clawd:decisions:rate5m'
        eval_time: 1h
        exp_samples:
          - {labels: 'clawd:decisions:rate5m{job="clawd"}', value: 16.666666666666668}
      - expr: 'round(clawd:denied:ratio_rate5m, 0.001)'
        eval_time: 1h
        exp_samples:
          - {labels: '{job="clawd"}', value: 0.1}
      - expr: 'clawd:http_errors:ratio_rate1h'
        eval_time: 2h
        exp_samples:
          - {labels: 'clawd:http_errors:ratio_rate1h{job="clawd"}', value: 0}
  - name: each fires when it should
    interval: 1m
    input_series:
      - {series: 'up{job="clawd",instance="down:8080"}', values: '0x600'}
      - {series: 'clawd_node_degraded{job="clawd",instance="bad:8080",reason="clock"}', values: '1x600'}
      - {series: 'clawd_peer_staleness_seconds{job="clawd",instance="bad:8080",peer="b"}', values: '45x600'}
      - {series: 'clawd_peer_behind_seconds{job="clawd",instance="bad:8080",peer="b"}', values: '8x600'}
      - {series: 'clawd_peer_clock_skew_seconds{job="clawd",instance="bad:8080",peer="b"}', values: '-3x600'}
      - {series: 'clawd_durability_degraded{job="clawd",instance="bad:8080"}', values: '1x600'}
      - {series: 'clawd_storage_write_stall_seconds_total{job="clawd",instance="bad:8080"}', values: '0+6x600'}
      - {series: 'clawd_audit_repaired_rows_total{job="clawd",instance="bad:8080"}', values: '0x550 2x50'}
      - {series: 'clawd_merge_rejected_total{job="clawd",instance="bad:8080",reason="malformed"}', values: '0+1x600'}
      - {series: 'clawd_refill_pool_fallback{job="clawd",instance="bad:8080",tenant="default",pool="llm"}', values: '1x600'}
      - {series: 'clawd_usage_conflicts_total{job="clawd",instance="bad:8080"}', values: '0+1x600'}
      - {series: 'clawd_http_panics_total{job="clawd",instance="bad:8080"}', values: '0+1x600'}
      - {series: 'clawd_build_info{job="clawd",instance="bad:8080",version="v1"}', values: '1x600'}
      - {series: 'clawd_build_info{job="clawd",instance="b:8080",version="v2"}', values: '1x600'}
      - {series: 'clawd_peers_alive{job="clawd",instance="bad:8080"}', values: '0x600'}
      - {series: 'clawd_peers_alive{job="clawd",instance="b:8080"}', values: '0x600'}
      - {series: 'clawd_disk_free_bytes{job="clawd",instance="low:8080"}', values: '8x600'}
      - {series: 'clawd_disk_size_bytes{job="clawd",instance="low:8080"}', values: '100x600'}
      - {series: 'clawd_disk_free_bytes{job="clawd",instance="full:8080"}', values: '3x600'}
      - {series: 'clawd_disk_size_bytes{job="clawd",instance="full:8080"}', values: '100x600'}
      - {series: 'clawd_flush_duration_seconds_bucket{job="clawd",instance="bad:8080",le="1"}', values: '0x600'}
      - {series: 'clawd_flush_duration_seconds_bucket{job="clawd",instance="bad:8080",le="5"}', values: '0+100x600'}
      - {series: 'clawd_flush_duration_seconds_bucket{job="clawd",instance="bad:8080",le="+Inf"}', values: '0+100x600'}
      - {series: 'clawd_http_requests_total{job="clawd",instance="bad:8080",route="/v1/kv",method="GET",code="503"}', values: '0+5x600'}
      - {series: 'clawd_http_requests_total{job="clawd",instance="bad:8080",route="/v1/kv",method="GET",code="200"}', values: '0+95x600'}
      - {series: 'clawd_http_request_duration_seconds_bucket{job="clawd",instance="bad:8080",route="/v1/consume",le="0.05"}', values: '0+10x600'}
      - {series: 'clawd_http_request_duration_seconds_bucket{job="clawd",instance="bad:8080",route="/v1/consume",le="0.5"}', values: '0+100x600'}
      - {series: 'clawd_http_request_duration_seconds_bucket{job="clawd",instance="bad:8080",route="/v1/consume",le="+Inf"}', values: '0+100x600'}
      - {series: 'clawd_limiter_decisions_total{job="clawd",instance="bad:8080",result="allowed"}', values: '0+100x600'}
      - {series: 'clawd_limiter_decisions_total{job="clawd",instance="bad:8080",result="denied"}', values: '0+900x600'}
      - {series: 'clawd_rights_unreachable_denials_total{job="clawd",instance="bad:8080"}', values: '0+1x600'}
      - {series: 'clawd_rights_closed_denials_total{job="clawd",instance="bad:8080"}', values: '0x600'}
      - {series: 'clawd_rights_awaited_nodes{job="clawd",instance="bad:8080"}', values: '1x600'}
      - {series: 'clawd_rights_unusable_ratio{job="clawd",instance="bad:8080"}', values: '1x600'}
      - {series: 'process_open_fds{job="clawd",instance="bad:8080"}', values: '900x600'}
      - {series: 'process_max_fds{job="clawd",instance="bad:8080"}', values: '1000x600'}
      - {series: 'process_start_time_seconds{job="clawd",instance="bad:8080"}', values: '0+100x600'}
    promql_expr_test:
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 9h30m
        exp_samples:
          - {labels: '{alertname="ClawdClockSkew"}', value: 1}
          - {labels: '{alertname="ClawdClusterSplit"}', value: 1}
          - {labels: '{alertname="ClawdDecisionsSlow"}', value: 1}
          - {labels: '{alertname="ClawdDiskFillingUp"}', value: 2}
          - {labels: '{alertname="ClawdDiskFull"}', value: 1}
          - {labels: '{alertname="ClawdErrorBudgetBurnsFast"}', value: 1}
          - {labels: '{alertname="ClawdErrorBudgetBurnsSlowly"}', value: 1}
          - {labels: '{alertname="ClawdFewDescriptors"}', value: 1}
          - {labels: '{alertname="ClawdFlushSlow"}', value: 1}
          - {labels: '{alertname="ClawdModelNotTrusted"}', value: 1}
          - {labels: '{alertname="ClawdMostlyDenied"}', value: 1}
          - {labels: '{alertname="ClawdNodeBehind"}', value: 1}
          - {labels: '{alertname="ClawdNodeDegraded"}', value: 1}
          - {labels: '{alertname="ClawdNodeDown"}', value: 1}
          - {labels: '{alertname="ClawdNotDurable"}', value: 1}
          - {labels: '{alertname="ClawdPanics"}', value: 1}
          - {labels: '{alertname="ClawdPeerSilent"}', value: 1}
          - {labels: '{alertname="ClawdRestartsOften"}', value: 1}
          - {labels: '{alertname="ClawdRightsLost"}', value: 1}
          - {labels: '{alertname="ClawdRightsUndivided"}', value: 1}
          - {labels: '{alertname="ClawdRightsUnusable"}', value: 1}
          - {labels: '{alertname="ClawdRowsWereMissing"}', value: 1}
          - {labels: '{alertname="ClawdStrangeMessages"}', value: 1}
          - {labels: '{alertname="ClawdUsageConflicts"}', value: 1}
          - {labels: '{alertname="ClawdVersionsMixed"}', value: 1}
          - {labels: '{alertname="ClawdWriteStalls"}', value: 1}
      - expr: 'count(ALERTS{alertname="ClawdNodeDown",alertstate="pending"})'
        eval_time: 1m
        exp_samples:
          - {labels: '{}', value: 1}
      - expr: 'ALERTS{alertname="ClawdNodeDown",alertstate="firing"}'
        eval_time: 1m
        exp_samples: []
  - name: an alert says what, what follows, and where to read on
    interval: 1m
    input_series:
      - {series: 'up{job="clawd",instance="down:8080"}', values: '0x10'}
    alert_rule_test:
      - alertname: ClawdNodeDown
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: critical, job: clawd, instance: "down:8080"}
            exp_annotations:
              summary: "down:8080 does not respond to scrapes"
              description: The other nodes continue. Clients of this node must use another one.
              runbook_url: https://github.com/openclaw/clawd/blob/main/docs/operate/operations.md#clawdnodedown
  - name: a refusal of a Redis client fires at once, and ends
    interval: 1m
    input_series:
      - {series: 'clawd_redis_refusals_total{job="clawd",kind="overwrite"}', values: '0x10 3x40'}
      - {series: 'clawd_redis_refusals_total{job="clawd",kind="script"}', values: '0x50'}
    promql_expr_test:
      - expr: 'count by (alertname, kind) (ALERTS{alertstate="firing"})'
        eval_time: 13m
        exp_samples:
          - {labels: '{alertname="ClawdRedisClientRefused",kind="overwrite"}', value: 1}
      - expr: 'ALERTS'
        eval_time: 45m
        exp_samples: []
  - name: a node that has not compared, one that follows the time of its peers, and one that has deleted its ballast
    interval: 1m
    input_series:
      - {series: 'clawd_audit_age_seconds{job="clawd",instance="a:8080"}', values: '0+60x300'}
      - {series: 'clawd_audit_interval_seconds{job="clawd",instance="a:8080"}', values: '3600x300'}
      - {series: 'clawd_clock_error_seconds{job="clawd",instance="b:8080"}', values: '0x200 -3600x100'}
      - {series: 'clawd_disk_free_bytes{job="clawd",instance="c:8080"}', values: '50x200 6x100'}
      - {series: 'clawd_disk_size_bytes{job="clawd",instance="c:8080"}', values: '100x300'}
      - {series: 'clawd_node_degraded{job="clawd",instance="c:8080",reason="disk_space"}', values: '0x200 1x100'}
    promql_expr_test:
      - expr: 'ALERTS'
        eval_time: 3h
        exp_samples: []
      - expr: 'count(ALERTS{alertname=~"ClawdNotCompared|ClawdClockSkew|ClawdDiskFull",alertstate="firing"})'
        eval_time: 4h
        exp_samples:
          - {labels: '{}', value: 3}
  - name: a disk that loses 5 % a day alerts three days before it is full, and a steady or a new one does not
    interval: 5m
    input_series:
      - {series: 'clawd_disk_free_bytes{instance="growing"}', values: '1440-1x320'}
      - {series: 'clawd_disk_free_bytes{instance="steady"}', values: '800x320'}
      - {series: 'clawd_disk_free_bytes{instance="new"}', values: '5760-7x320'}
      - {series: 'clawd_disk_size_bytes{instance="growing"}', values: '5760x320'}
      - {series: 'clawd_disk_size_bytes{instance="steady"}', values: '5760x320'}
      - {series: 'clawd_disk_size_bytes{instance="new"}', values: '5760x320'}
    promql_expr_test:
      - expr: 'ALERTS'
        eval_time: 23h
        exp_samples: []
      - expr: 'count by (alertname, instance) (ALERTS{alertstate="firing"})'
        eval_time: 25h
        exp_samples:
          - {labels: '{alertname="ClawdDiskFillingUp",instance="growing"}', value: 1}
  - name: a backup is old if no node knows a recent one
    interval: 1m
    input_series:
      - {series: 'clawd_backup_interval_seconds{job="well",instance="a"}', values: '3600x200'}
      - {series: 'clawd_backup_last_success_timestamp_seconds{job="well",instance="a"}', values: '0+60x200'}
      - {series: 'clawd_backup_last_success_timestamp_seconds{job="well",instance="new"}', values: '0x200'}
      - {series: 'clawd_backup_interval_seconds{job="stuck",instance="a"}', values: '3600x200'}
      - {series: 'clawd_backup_last_success_timestamp_seconds{job="stuck",instance="a"}', values: '600x200'}
    promql_expr_test:
      - expr: 'ALERTS'
        eval_time: 2h
        exp_samples: []
      - expr: 'count by (alertname, job) (ALERTS{alertstate="firing"})'
        eval_time: 3h
        exp_samples:
          - {labels: '{alertname="ClawdBackupOld",job="stuck"}', value: 1}
  - name: certificates of a year with 31, 20 and 2 days left, and one of a day with 8 hours left
    interval: 1m
    input_series:
      - {series: 'clawd_certificate_expiry_timestamp_seconds{job="clawd",certificate="peer_authority"}', values: '2678400x60'}
      - {series: 'clawd_certificate_lifetime_seconds{job="clawd",certificate="peer_authority"}', values: '31536000x60'}
      - {series: 'clawd_certificate_expiry_timestamp_seconds{job="clawd",certificate="client_authority"}', values: '1728000x60'}
      - {series: 'clawd_certificate_lifetime_seconds{job="clawd",certificate="client_authority"}', values: '31536000x60'}
      - {series: 'clawd_certificate_expiry_timestamp_seconds{job="clawd",certificate="peer"}', values: '172800x60'}
      - {series: 'clawd_certificate_lifetime_seconds{job="clawd",certificate="peer"}', values: '31536000x60'}
      - {series: 'clawd_certificate_expiry_timestamp_seconds{job="clawd",certificate="server"}', values: '28800x60'}
      - {series: 'clawd_certificate_lifetime_seconds{job="clawd",certificate="server"}', values: '86400x60'}
    promql_expr_test:
      - expr: 'count by (alertname, certificate) (ALERTS{alertstate="firing"})'
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="ClawdCertificateExpiresSoon",certificate="client_authority"}', value: 1}
          - {labels: '{alertname="ClawdCertificateExpiresSoon",certificate="peer"}', value: 1}
          - {labels: '{alertname="ClawdCertificateExpiring",certificate="peer"}', value: 1}
  - name: edge nodes are no split, and those that are cut off for more than a moment raise one alert
    interval: 1m
    input_series:
      - {series: 'clawd_build_info{job="clawd",instance="full"}', values: '1x30'}
      - {series: 'clawd_peers_alive{job="clawd",instance="full"}', values: '0x30'}
      - {series: 'clawd_build_info{job="clawd",instance="e"}', values: '1x30'}
      - {series: 'clawd_build_info{job="clawd",instance="f"}', values: '1x30'}
      - {series: 'clawd_edge_staleness_seconds{job="clawd",instance="e"}', values: '0.1x9 8 0.1x3 60+60x15'}
      - {series: 'clawd_edge_staleness_seconds{job="clawd",instance="f"}', values: '0.1x14 60+60x15'}
      - {series: 'clawd_node_degraded{job="clawd",instance="e",reason="alone"}', values: '0x14 1x15'}
    promql_expr_test:
      - expr: 'ALERTS{alertstate="firing"}'
        eval_time: 10m
        exp_samples: []
      - expr: 'count by (alertname) (ALERTS)'
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="ClawdEdgeCutOff"}', value: 1}
    alert_rule_test:
      - alertname: ClawdEdgeCutOff
        eval_time: 16m
        exp_alerts:
          - exp_labels: {job: clawd, severity: warning}
            exp_annotations:
              summary: '2 edge nodes of clawd get no answer from a full node'
              description: 'Each of them admits calls without seeing the others until its grace ends, and then answers 503.'
              runbook_url: https://github.com/openclaw/clawd/blob/main/docs/operate/operations.md#clawdedgecutoff
  - name: the peers of a slow node report it if it misses scrapes, even though it seems to fail for a moment
    interval: 15s
    input_series:
      - {series: 'up{job="clawd",instance="c:8080"}', values: '1 0x6 1x2 0x20'}
      - {series: 'clawd_peer_delay_seconds{job="clawd",instance="a:8080",peer="c"}', values: '30x7 stale 30x20'}
      - {series: 'clawd_peer_delay_seconds{job="clawd",instance="a:8080",peer="b"}', values: '0.1x30'}
      - {series: 'up{job="scraped",instance="c:8080"}', values: '1x30'}
      - {series: 'clawd_peer_delay_seconds{job="scraped",instance="a:8080",peer="c"}', values: '30x30'}
    alert_rule_test:
      - alertname: ClawdNodeBehind
        eval_time: 3m
        exp_alerts:
          - exp_labels: {job: clawd, instance: c, peer: 'a:8080', severity: warning}
            exp_annotations:
              summary: 'c is 30s behind the changes of a:8080'
              description: 'The node learns late what the peer admits, so limits are less exact.'
              runbook_url: https://github.com/openclaw/clawd/blob/main/docs/operate/operations.md#clawdnodebehind
  - name: mistakes of an operator
    interval: 1m
    input_series:
      - {series: 'clawd_agents_locked_out{job="wrong-limit",instance="a:8080",group="1"}', values: '3x20'}
      - {series: 'clawd_agents_locked_out{job="wrong-limit",instance="b:8080",group="2"}', values: '2x20'}
      - {series: 'clawd_agents_locked_out{job="same-agents",instance="a:8080",group="1"}', values: '3x20'}
      - {series: 'clawd_agents_locked_out{job="same-agents",instance="b:8080",group="1"}', values: '3x20'}
      - {series: 'clawd_refused_calls_total{job="only-key",instance="a:8080",cause="revoked_key"}', values: '0+60x20'}
      - {series: 'clawd_limiter_decisions_total{job="only-key",instance="a:8080",result="allowed"}', values: '9x20'}
      - {series: 'clawd_refused_calls_total{job="one-key",instance="a:8080",cause="expired_key"}', values: '0+60x20'}
      - {series: 'clawd_limiter_decisions_total{job="one-key",instance="b:8080",result="allowed"}', values: '0+9x20'}
      - {series: 'clawd_refused_calls_total{job="scanner",instance="a:8080",cause="unknown_key"}', values: '0+60x20'}
      - {series: 'clawd_enforcement_off{job="off",instance="a:8080"}', values: '1x20'}
    promql_expr_test:
      - expr: 'count by (alertname, job) (ALERTS{alertstate="firing"})'
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="ClawdAgentsLockedOut",job="wrong-limit"}', value: 1}
          - {labels: '{alertname="ClawdEndedKeyInUse",job="only-key"}', value: 1}
          - {labels: '{alertname="ClawdEndedKeyStopsAllCalls",job="only-key"}', value: 1}
          - {labels: '{alertname="ClawdEndedKeyInUse",job="one-key"}', value: 1}
          - {labels: '{alertname="ClawdEnforcementOff",job="off"}', value: 1}
