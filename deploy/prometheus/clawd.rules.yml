# Recording rules and alerts for clawd. `make observe-test` checks them, runs their unit tests (clawd.rules.test.yml) and evaluates them with a real Prometheus.
# The Helm chart has a copy, which `make generate` writes.
groups:
  - name: clawd.records
    rules:
      - record: clawd:decisions:rate5m
        expr: 'sum by (job) (rate(clawd_limiter_decisions_total[5m]))'
      - record: clawd:denied:ratio_rate5m
        expr: 'sum by (job) (rate(clawd_limiter_decisions_total{result="denied"}[5m])) / (sum by (job) (rate(clawd_limiter_decisions_total[5m])) > 0)'
      - record: clawd:tokens:rate5m
        expr: 'sum by (job) (rate(clawd_limiter_tokens_total{result="allowed"}[5m]))'
      - record: clawd:agent_tokens:rate5m
        expr: 'sum by (job, agent_id) (rate(openclaw_tokens_used_total[5m]))'
      - record: clawd:decision_latency_seconds:p99_rate5m
        expr: 'histogram_quantile(0.99, sum by (job, le) (rate(clawd_http_request_duration_seconds_bucket{route=~".*/(consume|reservations)",method!="GET"}[5m])))'
      - record: clawd:http_errors:ratio_rate5m
        expr: '(sum by (job) (rate(clawd_http_requests_total{code=~"5.."}[5m])) or 0 * sum by (job) (rate(clawd_http_requests_total[5m]))) / (sum by (job) (rate(clawd_http_requests_total[5m])) > 0)'
      - record: clawd:http_errors:ratio_rate30m
        expr: '(sum by (job) (rate(clawd_http_requests_total{code=~"5.."}[30m])) or 0 * sum by (job) (rate(clawd_http_requests_total[30m]))) / (sum by (job) (rate(clawd_http_requests_total[30m])) > 0)'
      - record: clawd:http_errors:ratio_rate1h
        expr: '(sum by (job) (rate(clawd_http_requests_total{code=~"5.."}[1h])) or 0 * sum by (job) (rate(clawd_http_requests_total[1h]))) / (sum by (job) (rate(clawd_http_requests_total[1h])) > 0)'
      - record: clawd:http_errors:ratio_rate6h
        expr: '(sum by (job) (rate(clawd_http_requests_total{code=~"5.."}[6h])) or 0 * sum by (job) (rate(clawd_http_requests_total[6h]))) / (sum by (job) (rate(clawd_http_requests_total[6h])) > 0)'
  - name: clawd.alerts
    rules:
      # Each node decides by itself whether most of its agents are refused. An agent has the same group on all nodes, so it counts once.
      - alert: ClawdAgentsLockedOut
        expr: 'sum by (job) (max by (job, group) (clawd_agents_locked_out)) >= 5'
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.job }} refuses {{ $value }} agents that it had served'
          description: 'Most of the recently served agents were refused at once. A changed policy is the usual cause.'
          runbook_url: https://github.com/openclaw/clawd/blob/main/docs/operate/operations.md#clawdagentslockedout
      - alert: ClawdEndedKeyInUse
        expr: 'sum by (job) (increase(clawd_refused_calls_total{cause=~"revoked_key|expired_key"}[5m])) > 0'
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: 'A caller of {{ $labels.job }} still uses a revoked or expired API key'
          description: 'Its calls get 401. clawd status names the key.'
          runbook_url: https://github.com/openclaw/clawd/blob/main/docs/operate/operations.md#clawdendedkeyinuse
      # A single call with an old key in a quiet night wakes nobody.
      - alert: ClawdEndedKeyStopsAllCalls
        expr: 'sum by (job) (increase(clawd_refused_calls_total{cause=~"revoked_key|expired_key"}[2m])) >= 3 unless on (job) (rate(clawd_limiter_decisions_total{result="allowed"}[2m]) > 0 or rate(clawd_http_requests_total{route=~"/v1/(kv|usage).*",code=~"2.."}[2m]) > 0 or rate(clawd_gateway_requests_total{result="answered"}[2m]) > 0)'
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: 'No call of {{ $labels.job }} passes, and a revoked or expired API key is in use'
          description: 'Probably the key of your program has ended. clawd status names it.'
          runbook_url: https://github.com/openclaw/clawd/blob/main/docs/operate/operations.md#clawdendedkeystopsallcalls
      - alert: ClawdEnforcementOff
        expr: 'max by (job) (clawd_enforcement_off) > 0'
        labels: {severity: warning}
        annotations:
          summary: 'Enforcement is off for some limits of {{ $labels.job }}'
          description: 'Calls pass these limits until the stated time. clawd enforcement shows who has turned it off.'
          runbook_url: https://github.com/openclaw/clawd/blob/main/docs/operate/operations.md#clawdenforcementoff
      - alert: ClawdNodeDown
        expr: 'up{job=~"clawd.*"} == 0'
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} does not respond to scrapes'
          description: 'The other nodes continue. Clients of this node must use another one.'
          runbook_url: https://github.com/openclaw/clawd/blob/main/docs/operate/operations.md#clawdnodedown
      - alert: ClawdNodeDegraded
        expr: 'max by (job, instance, reason) (clawd_node_degraded{reason!~"members|clock_skew"}) == 1 unless on (job, instance) clawd_edge_staleness_seconds > 5'
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} is degraded: {{ $labels.reason }}'
          description: 'The node serves requests with reduced guarantees. See /readyz?verbose on the node.'
          runbook_url: https://github.com/openclaw/clawd/blob/main/docs/operate/operations.md#clawdnodedegraded
      - alert: ClawdPeerSilent
        expr: 'max by (job, instance, peer) (clawd_peer_staleness_seconds) > 30'
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} has received nothing from {{ $labels.peer }} for {{ $value | humanizeDuration }}'
          description: 'The node does not see what the peer admits. Overshoot stays within the published bound.'
          runbook_url: https://github.com/openclaw/clawd/blob/main/docs/operate/operations.md#clawdpeersilent
      # A node that lacks CPU time may also miss its scrapes. The second part then takes the delay that its peers measure, and swaps
      # the labels: a delay from a:8080 to the member c becomes instance="c", peer="a:8080". Such a node also seems to fail for
      # moments, in which the delay is unknown; max_over_time bridges them.
      - alert: ClawdNodeBehind
        expr: |-
          max by (job, instance, peer) (clawd_peer_behind_seconds) > 5
          or
          max by (job, instance, peer) (
            label_join(label_join(label_join(max_over_time(clawd_peer_delay_seconds[30s]),
              "sender", "", "instance"), "instance", "", "peer"), "peer", "", "sender")
          ) > 5 and on (job) min_over_time(up[5m]) == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} is {{ $value | humanizeDuration }} behind the changes of {{ $labels.peer }}'
          description: 'The node learns late what the peer admits, so limits are less exact.'
          runbook_url: https://github.com/openclaw/clawd/blob/main/docs/operate/operations.md#clawdnodebehind
      - alert: ClawdClusterSplit
        expr: 'min by (job) (clawd_peers_alive) + 1 < count by (job) (clawd_build_info unless on (job, instance) clawd_edge_staleness_seconds)'
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: 'Nodes of {{ $labels.job }} cannot reach each other'
          description: 'Each side continues, and counts the consumption of the other side after the partition heals.'
          runbook_url: https://github.com/openclaw/clawd/blob/main/docs/operate/operations.md#clawdclustersplit
      # One alert for all edge nodes, because they usually have one cause. ClawdNodeDegraded leaves them out.
      - alert: ClawdEdgeCutOff
        expr: 'count by (job) (clawd_edge_staleness_seconds > 5)'
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: '{{ $value }} edge nodes of {{ $labels.job }} get no answer from a full node'
          description: 'Each of them admits calls without seeing the others until its grace ends, and then answers 503.'
          runbook_url: https://github.com/openclaw/clawd/blob/main/docs/operate/operations.md#clawdedgecutoff
      - alert: ClawdClockSkew
        expr: 'max by (job, instance, peer) (abs(clawd_peer_clock_skew_seconds)) > 1 or label_replace(abs(clawd_clock_error_seconds) > 1, "peer", "the other members", "", "")'
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'The clocks of {{ $labels.instance }} and {{ $labels.peer }} differ by {{ $value | humanizeDuration }}'
          description: 'Registers and holds use the wall clock; buckets do not.'
          runbook_url: https://github.com/openclaw/clawd/blob/main/docs/operate/operations.md#clawdclockskew
      - alert: ClawdRightsUnusable
        expr: 'rate(clawd_rights_unreachable_denials_total[5m]) + rate(clawd_rights_closed_denials_total[5m]) > 0'
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} denies calls under strict limits that may not be exhausted'
          description: 'A node with rights does not answer, or this node may not use its own.'
          runbook_url: https://github.com/openclaw/clawd/blob/main/docs/operate/operations.md#clawdrightsunusable
      - alert: ClawdRightsUndivided
        expr: 'max by (job) (clawd_rights_awaited_nodes) > 0'
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'The nodes of {{ $labels.job }} cannot finish a new division of the strict limits'
          description: 'A member has not confirmed a change of members. A part of each strict limit is unusable.'
          runbook_url: https://github.com/openclaw/clawd/blob/main/docs/operate/operations.md#clawdrightsundivided
      - alert: ClawdRightsLost
        expr: 'max by (job) (clawd_rights_unusable_ratio) > 0.05'
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'No node can use {{ $value | humanizePercentage }} of some strict limits'
          description: 'A forgotten node had this part of the running budgets, or a stopped member has kept it.'
          runbook_url: https://github.com/openclaw/clawd/blob/main/docs/operate/operations.md#clawdrightslost
      - alert: ClawdDiskFillingUp
        expr: 'clawd_disk_free_bytes / clawd_disk_size_bytes < 0.10 or (clawd_disk_free_bytes / clawd_disk_size_bytes < 0.25 and predict_linear(clawd_disk_free_bytes[1d], 3 * 86400) < 0.05 * clawd_disk_size_bytes)'
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'The disk of {{ $labels.instance }} has {{ $value | humanizePercentage }} left'
          description: 'The disk is nearly full, or will be within three days. At 5 % the node stops writing and refuses reservations.'
          runbook_url: https://github.com/openclaw/clawd/blob/main/docs/operate/operations.md#clawddiskfillingup
      - alert: ClawdDiskFull
        expr: 'clawd_disk_free_bytes / clawd_disk_size_bytes < 0.05 or (clawd_disk_free_bytes / clawd_disk_size_bytes and on (job, instance) clawd_node_degraded{reason="disk_space"} == 1)'
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'The disk of {{ $labels.instance }} has {{ $value | humanizePercentage }} left: the node has stopped writing'
          description: 'The node answers from memory. A crash would lose the changes that peers do not have.'
          runbook_url: https://github.com/openclaw/clawd/blob/main/docs/operate/operations.md#clawddiskfull
      - alert: ClawdNotDurable
        expr: 'clawd_durability_degraded == 1'
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} keeps changes in memory only'
          description: 'Flushes fail. Calls whose policy has durability sync receive 503.'
          runbook_url: https://github.com/openclaw/clawd/blob/main/docs/operate/operations.md#clawdnotdurable
      - alert: ClawdFlushSlow
        expr: 'histogram_quantile(0.99, sum by (job, instance, le) (rate(clawd_flush_duration_seconds_bucket[5m]))) > 1'
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'Flushes of {{ $labels.instance }} take {{ $value | humanizeDuration }}'
          description: 'A crash would lose more consumption than usual, and calls that wait for the disk are slow.'
          runbook_url: https://github.com/openclaw/clawd/blob/main/docs/operate/operations.md#clawdflushslow
      - alert: ClawdWriteStalls
        expr: 'rate(clawd_storage_write_stall_seconds_total[5m]) > 0.05'
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'Writes to the store of {{ $labels.instance }} are stalled {{ $value | humanizePercentage }} of the time'
          description: 'Compaction is slower than the writes.'
          runbook_url: https://github.com/openclaw/clawd/blob/main/docs/operate/operations.md#clawdwritestalls
      - alert: ClawdErrorBudgetBurnsFast
        expr: 'clawd:http_errors:ratio_rate1h > 14.4 * 0.001 and clawd:http_errors:ratio_rate5m > 14.4 * 0.001'
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: '{{ $value | humanizePercentage }} of the calls of {{ $labels.job }} fail'
          description: 'At this rate, the monthly error budget of a 99.9 % objective lasts two days.'
          runbook_url: https://github.com/openclaw/clawd/blob/main/docs/operate/operations.md#clawderrorbudgetburnsfast
      - alert: ClawdErrorBudgetBurnsSlowly
        expr: 'clawd:http_errors:ratio_rate6h > 6 * 0.001 and clawd:http_errors:ratio_rate30m > 6 * 0.001'
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: '{{ $value | humanizePercentage }} of the calls of {{ $labels.job }} fail'
          description: 'At this rate, the monthly error budget of a 99.9 % objective lasts five days.'
          runbook_url: https://github.com/openclaw/clawd/blob/main/docs/operate/operations.md#clawderrorbudgetburnsslowly
      - alert: ClawdDecisionsSlow
        expr: 'clawd:decision_latency_seconds:p99_rate5m > 0.05'
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'The p99 latency of decisions of {{ $labels.job }} is {{ $value | humanizeDuration }}'
          description: 'A decision takes microseconds. Either the machine is overloaded, or calls wait for the disk.'
          runbook_url: https://github.com/openclaw/clawd/blob/main/docs/operate/operations.md#clawddecisionsslow
      - alert: ClawdMostlyDenied
        expr: 'clawd:denied:ratio_rate5m > 0.5 and clawd:decisions:rate5m > 1'
        for: 15m
        labels: {severity: info}
        annotations:
          summary: '{{ $value | humanizePercentage }} of the decisions of {{ $labels.job }} are denials'
          description: 'Either an agent misbehaves, or a limit is too low.'
          runbook_url: https://github.com/openclaw/clawd/blob/main/docs/operate/operations.md#clawdmostlydenied
      - alert: ClawdRowsWereMissing
        expr: 'increase(clawd_audit_repaired_rows_total[1h]) > 0'
        labels: {severity: critical}
        annotations:
          summary: 'A consistency check of {{ $labels.instance }} found missing rows that its version vector covers'
          description: 'The rows are repaired. The cause is a bug or a damaged disk.'
          runbook_url: https://github.com/openclaw/clawd/blob/main/docs/operate/operations.md#clawdrowsweremissing
      - alert: ClawdNotCompared
        expr: 'clawd_audit_age_seconds > 3 * clawd_audit_interval_seconds'
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} has not compared its totals with a peer for {{ $value | humanizeDuration }}'
          description: 'Nobody would notice a wrong total on this node.'
          runbook_url: https://github.com/openclaw/clawd/blob/main/docs/operate/operations.md#clawdnotcompared
      - alert: ClawdStrangeMessages
        expr: 'sum by (job, instance) (increase(clawd_merge_rejected_total{reason!="forgotten"}[10m])) > 0 or increase(clawd_merge_echoes_total[10m]) > 0 or increase(clawd_merge_implausible_rows_total[10m]) > 10'
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} receives invalid messages on its peer listener'
          description: 'The sender belongs to another cluster, has a wrong secret, is a compromised member, or should not be able to reach the peer listener.'
          runbook_url: https://github.com/openclaw/clawd/blob/main/docs/operate/operations.md#clawdstrangemessages
      - alert: ClawdModelNotTrusted
        expr: 'min by (job, tenant, pool) (clawd_refill_pool_fallback) == 1'
        for: 30m
        labels: {severity: info}
        annotations:
          summary: 'No node uses the forecast of pool {{ $labels.pool }}'
          description: 'The forecast was inaccurate, so agents have their static rates.'
          runbook_url: https://github.com/openclaw/clawd/blob/main/docs/operate/operations.md#clawdmodelnottrusted
      - alert: ClawdUsageConflicts
        expr: 'increase(clawd_usage_conflicts_total[15m]) > 0'
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} rejects usage events whose ID was billed with different content'
          description: 'A client reuses event IDs. The rejected usage is not billed.'
          runbook_url: https://github.com/openclaw/clawd/blob/main/docs/operate/operations.md#clawdusageconflicts
      - alert: ClawdVersionsMixed
        expr: 'count by (job) (count by (job, version) (clawd_build_info)) > 1'
        for: 2h
        labels: {severity: info}
        annotations:
          summary: '{{ $labels.job }} runs {{ $value }} versions'
          description: 'This is normal during an upgrade. After two hours, the upgrade has probably stopped halfway.'
          runbook_url: https://github.com/openclaw/clawd/blob/main/docs/operate/operations.md#clawdversionsmixed
      - alert: ClawdPanics
        expr: 'increase(clawd_http_panics_total[10m]) > 0'
        labels: {severity: warning}
        annotations:
          summary: 'A handler of {{ $labels.instance }} panicked'
          description: 'The call received 500, and the node continues. This is a bug.'
          runbook_url: https://github.com/openclaw/clawd/blob/main/docs/operate/operations.md#clawdpanics
      - alert: ClawdFewDescriptors
        expr: 'process_open_fds{job=~"clawd.*"} / process_max_fds{job=~"clawd.*"} > 0.8'
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its file descriptors'
          description: 'At the limit, the node cannot accept connections.'
          runbook_url: https://github.com/openclaw/clawd/blob/main/docs/operate/operations.md#clawdfewdescriptors
      - alert: ClawdRestartsOften
        expr: 'changes(process_start_time_seconds{job=~"clawd.*"}[30m]) > 2'
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} has started {{ $value }} times in half an hour'
          description: 'Each crash can lose up to one flush interval of async consumption.'
          runbook_url: https://github.com/openclaw/clawd/blob/main/docs/operate/operations.md#clawdrestartsoften
      - alert: ClawdBackupOld
        expr: 'time() - max by (job) (clawd_backup_last_success_timestamp_seconds) > 2 * max by (job) (clawd_backup_interval_seconds)'
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.job }} has no backup from the last two intervals'
          description: 'If all nodes are lost, so is everything since the last backup.'
          runbook_url: https://github.com/openclaw/clawd/blob/main/docs/operate/operations.md#clawdbackupold
      # The share of the lifetime keeps these two alerts silent while short-lived certificates are renewed on time.
      - alert: ClawdCertificateExpiresSoon
        expr: 'clawd_certificate_expiry_timestamp_seconds - time() < clamp_max(clawd_certificate_lifetime_seconds / 4, 30 * 86400)'
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: 'The {{ $labels.certificate }} certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}'
          description: 'Renew it. The node loads the new file while it runs.'
          runbook_url: https://github.com/openclaw/clawd/blob/main/docs/operate/operations.md#clawdcertificateexpiressoon
      - alert: ClawdCertificateExpiring
        expr: 'clawd_certificate_expiry_timestamp_seconds - time() < clamp_max(clawd_certificate_lifetime_seconds / 10, 7 * 86400)'
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: 'The {{ $labels.certificate }} certificate of {{ $labels.instance }} has {{ $value | humanizeDuration }} left'
          description: 'Without peer certificates, each node admits the whole of an eventual limit. Without a server certificate, clients cannot connect.'
          runbook_url: https://github.com/openclaw/clawd/blob/main/docs/operate/operations.md#clawdcertificateexpiring
      - alert: ClawdRedisClientRefused
        expr: 'increase(clawd_redis_refusals_total[15m]) > 0'
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} refuses what a Redis client sends: {{ $labels.kind }}'
          description: 'Many libraries hide the errors of Redis, so a limit may be missing, or a cache may not have been cleared.'
          runbook_url: https://github.com/openclaw/clawd/blob/main/docs/operate/operations.md#clawdredisclientrefused
