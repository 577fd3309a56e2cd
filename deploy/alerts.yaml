# Prometheus alerting rules. Test them with: promtool test rules alerts.test.yaml
#
# Use one scrape job per cluster and one per ledger. If the job name contains "lease-store" or "reward-ledger", the Down
# alerts fire for as long as its targets are down. Any other job, or one without targets, is tracked for a day after its
# last successful scrape.
groups:
  - name: lease-store
    rules:
      - alert: LeaseStoreDown
        expr: |
          group by (job) (last_over_time(lease_raft_term[1d]) or up{job=~".*lease-store.*"})
          unless on (job) (lease_raft_term or lease_ready)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "No node of {{ $labels.job }} can be scraped. Check the processes and the network."
      - alert: LeaseStoreWithoutLeader
        expr: sum by (job) (lease_raft_leading) == 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }} has no ready leader. Check that a majority of nodes is up and connected."
      - alert: LeaseStoreClusterIdMismatch
        expr: count by (job) (group by (job, cluster_id) (lease_cluster_info)) > 1
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "The nodes of {{ $labels.job }} form {{ $value }} clusters, which can grant the same lease. Compare lease_cluster_info and stop the stray nodes."
      # This fires at once, and lasts until the hold-off ends. Raise the 60 s if a longer hold-off is normal for you.
      - alert: LeaseStoreLongHoldOff
        expr: |
          max by (job) (lease_hold_off_remaining_seconds > 0)
          and max by (job) (max_over_time(lease_hold_off_remaining_seconds[5m])) > 60
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }} is new or restored, and grants nothing for another {{ $value | humanizeDuration }}. If that is a mistake, see: lease-store cluster health"
      # The term counts elections. A rolling restart needs at most one for each node, and two more allow for split votes.
      # Two rolling restarts in a row may exceed that, so raise the threshold if you often do them.
      - alert: LeaseStoreFrequentElections
        expr: |
          max by (job) (lease_raft_term) - min_over_time(max by (job) (lease_raft_term)[15m:])
          > count by (job) (up) + 2
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} has held {{ $value }} elections in 15 minutes. Check for restarts (process_start_time_seconds), pauses and network faults."
      - alert: LeaseStoreDegraded
        expr: min by (job) (lease_cluster_healthy) == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "A member of {{ $labels.job }} is slow, not ready or unreachable for another, or there are only two voters. Run: lease-store cluster health"
      - alert: LeaseStoreNodeGone
        expr: count by (job) (up == 0) and on (job) (lease_raft_term or lease_ready)
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "A node of {{ $labels.job }} is down. Restart or replace it before another fails."
      - alert: LeaseStoreNodeNotReady
        expr: lease_ready == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has no quorum contact, is too slow to serve, or has a stalled disk. Check its host, network and disk."
      - alert: LeaseStoreNodeBehind
        expr: lease_raft_applied_index < on (job) group_left max by (job) (lease_raft_applied_index) - 20000
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} lags by more than 20,000 entries. Check its network and disk."
      - alert: LeaseStoreSlowCommits
        expr: histogram_quantile(0.99, sum by (job, le) (rate(lease_commit_seconds_bucket[5m]))) > 0.5
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "p99 commit latency is above 500 ms, so short leases may expire. Check disk and network latency."
      # Every node counts the same expiries, but a lagging one counts none and then a burst, so this takes the median.
      # The baseline is the previous hour's mean for five minutes. The last line waits until there is such an hour.
      # Keys that are meant to expire count too, so raise the threshold if those come in bursts.
      - alert: LeaseStoreExpiriesRising
        expr: |
          quantile by (job) (0.5, increase(lease_leases_expired_total[5m]))
          > 10 + 3 * quantile by (job) (0.5, increase(lease_leases_expired_total[1h] offset 5m)) / 12
          and on (job) last_over_time(lease_leases_expired_total[1h] offset 1h)
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Leases of {{ $labels.job }} expire at over three times the usual rate. Check for crashed workers and failed renewals."
      - alert: LeaseStoreNearlyFull
        expr: |
          max by (job, limit) (
            label_replace(lease_leases_held / lease_leases_held_max, "limit", "max-leases", "", "")
            or label_replace(lease_state_bytes / lease_state_bytes_max, "limit", "max-state-bytes", "", "")
            or label_replace(lease_waiters / lease_waiters_max, "limit", "max-waiters", "", "")
            or label_replace(lease_longest_queue / lease_longest_queue_max, "limit", "max-waiters-per-name", "", "")
            or label_replace(lease_requests_remembered / lease_requests_remembered_max, "limit", "max-request-ids", "", "")
          ) > 0.8
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Over 80% of --{{ $labels.limit }} is used. Raise it or reduce the load before requests get LIMIT."
      - alert: LeaseStoreQuotaNearlyFull
        expr: max by (job, prefix, resource) (lease_quota_used / (lease_quota_max > 0)) > 0.8
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Prefix {{ $labels.prefix }} uses over 80% of its {{ $labels.resource }} quota."
      - alert: LeaseStoreScriptsRefused
        expr: increase(lease_scripts_refused_total[5m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} refuses scripts, so locks may expire under their holders. Its log has the cause."
      - alert: LeaseStoreRequestsRateLimited
        expr: increase(lease_requests_rate_limited_total[5m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} refuses requests above a quota's rate. A library that reads before it renews may lose its lock."
      - alert: LeaseStoreRequestsOverLimit
        expr: increase(lease_requests_over_limit_total[5m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} answers requests with LIMIT. The reply names the limit; check the clients' logs."
      - alert: LeaseStoreLateWrites
        expr: increase(lease_late_writes_total[5m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} refuses late writes, which may be renewals. Check for pauses, disk and network faults."
      - alert: LeaseStoreConnectionsNearlyFull
        expr: lease_connections / lease_connections_max > 0.8
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} uses over 80% of its connections. Check CLIENT LIST, --max-connections and ulimit -n."
  - name: reward-ledger
    rules:
      - alert: RewardLedgerDown
        expr: |
          group by (job) (last_over_time(reward_ledger_store_answers[1d]) or up{job=~".*reward-ledger.*"})
          unless on (job) reward_ledger_store_answers
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "No instance of {{ $labels.job }} can be scraped. Check the processes and the network."
      - alert: RewardLedgerInstanceDown
        expr: up == 0 and on (job) reward_ledger_store_answers
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is down. Restart or replace it."
      - alert: RewardLedgerStoreSilent
        expr: reward_ledger_store_answers == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot read or write its store, so claims fail. Check the database or disk."
      - alert: RewardLedgerOutboxBacklog
        expr: max by (job) (reward_ledger_outbox_open) > 1000
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Over 1,000 deliveries are pending. Check the publishers and the downstream service."
      - alert: RewardLedgerOutboxStalled
        expr: max by (job) (reward_ledger_outbox_open > 0 and resets(reward_ledger_outbox_open[15m]) == 0)
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The outbox has not shrunk for 15 minutes. Check the publishers and the downstream service."
      - alert: RewardLedgerDeliveryOverdue
        expr: max by (job) (reward_ledger_outbox_oldest_age_seconds) > 900
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A delivery has been open for over 15 minutes. Find it with: reward-ledger outbox list --all"
      - alert: RewardLedgerDeliveriesGivenUp
        expr: reward_ledger_outbox_dead > 0
        labels: {severity: warning}
        annotations:
          summary: "The outbox has dead letters. Review them with: reward-ledger outbox list"
      - alert: RewardLedgerPaymentContradicted
        expr: max by (job) (reward_ledger_payments_contradicted) > 0
        labels: {severity: warning}
        annotations:
          summary: "A payment was reported as both approved and failed, or charged twice. Find it with reward-ledger audit and settle it."
      - alert: RewardLedgerPaymentUnresolved
        expr: max by (job) (reward_ledger_payments_oldest_age_seconds) > 900
        labels: {severity: warning}
        annotations:
          summary: "A payment has had no result for 15 minutes, and may have been charged. Find it with: reward-ledger payments --status unresolved"
      - alert: RewardLedgerPaymentPending
        expr: max by (job) (reward_ledger_payments_pending_age_seconds) > 7 * 86400
        labels: {severity: warning}
        annotations:
          summary: "A payment has been pending for 7 days. Find it with: reward-ledger payments --status unresolved"
      - alert: RewardLedgerPaymentUnrecorded
        expr: max by (job) (reward_ledger_payments_unrecorded) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "An order was charged but not recorded. Find it with: reward-ledger payments --status unrecorded"
      # A single refused claim fires this. Raise the threshold if your workers often outlive their leases.
      - alert: RewardLedgerStaleClaims
        expr: sum by (job) (increase(reward_ledger_claims_total{outcome="stale"}[10m])) > 0
        labels: {severity: warning}
        annotations:
          summary: "Claims were refused for a stale token. Look for workers that outlive their leases, or a fence above the store's tokens."
      - alert: RewardLedgerRepaired
        expr: reward_ledger_repairs_total > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} repaired damaged or missing files. No claim is lost. Check its disk; a restart ends this alert."
      - alert: RewardLedgerConnectionsNearlyFull
        expr: reward_ledger_http_connections / reward_ledger_http_connections_max > 0.8
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} uses over 80% of its connections. Check client pool sizes and ulimit -n."
  - name: lease-servers
    rules:
      - alert: LeaseCertificateExpiresSoon
        expr: lease_tls_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.certificate }} certificate of {{ $labels.instance }} has less than 14 days left. Renew it."
      - alert: LeaseCertificateExpired
        expr: lease_tls_certificate_expiry_timestamp_seconds <= time()
        labels: {severity: critical}
        annotations:
          summary: "The {{ $labels.certificate }} certificate of {{ $labels.instance }} has expired. Renew it."
      - alert: LeaseLogLinesDropped
        expr: increase(lease_log_lines_dropped_total[10m]) > 0 or increase(reward_ledger_log_lines_dropped_total[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is dropping log lines. Check the log collector and its disk."
