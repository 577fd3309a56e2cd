# Run with: promtool test rules alerts.test.yaml
# Each case lists every alert that fires. Faults begin at minute 5, or after minute 70 if the alert needs a baseline.
rule_files: [alerts.yaml]
evaluation_interval: 1m
tests:
  - name: all targets down, under any job name
    interval: 1m
    input_series:
      - {series: 'up{job="a"}', values: 1x4 0x30}
      - {series: 'lease_raft_term{job="a"}', values: 1x4 stale}
      - {series: 'up{job="b"}', values: 1x4 0x30}
      - {series: 'reward_ledger_store_answers{job="b"}', values: 1x4 stale}
      - {series: 'up{job="unrelated"}', values: 0x30}
    promql_expr_test:
      - &healthy {expr: 'ALERTS{alertstate="firing"}', eval_time: 4m, exp_samples: []}
      - expr: &firing count by (alertname, limit) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="LeaseStoreDown"}', value: 1}
          - {labels: '{alertname="RewardLedgerDown"}', value: 1}

  - name: targets that never came up
    interval: 1m
    input_series:
      - {series: 'up{job="lease-store"}', values: _x5 0x9}
      - {series: 'up{job="reward-ledger"}', values: _x5 0x9}
    promql_expr_test:
      - *healthy
      - expr: *firing
        eval_time: 6m
        exp_samples:
          - {labels: '{alertname="LeaseStoreDown"}', value: 1}
          - {labels: '{alertname="RewardLedgerDown"}', value: 1}

  - name: targets removed by service discovery
    interval: 1m
    input_series:
      - {series: 'lease_raft_term{job="a"}', values: 1x4 stale}
      - {series: 'reward_ledger_store_answers{job="b"}', values: 1x4 stale}
    promql_expr_test:
      - *healthy
      - expr: *firing
        eval_time: 6m
        exp_samples:
          - {labels: '{alertname="LeaseStoreDown"}', value: 1}
          - {labels: '{alertname="RewardLedgerDown"}', value: 1}

  - name: quorum lost
    interval: 1m
    input_series:
      - {series: 'up{instance="2"}', values: 1x4 0x30}
      - {series: 'lease_raft_term{instance="1"}', values: 1x30}
      - {series: 'lease_raft_leading{instance="1"}', values: 1x4 0x30}
      - {series: 'lease_ready{instance="1"}', values: 1x4 0x30}
    promql_expr_test:
      - *healthy
      - expr: *firing
        eval_time: 7m
        exp_samples:
          - {labels: '{alertname="LeaseStoreWithoutLeader"}', value: 1}
          - {labels: '{alertname="LeaseStoreNodeGone"}', value: 1}
          - {labels: '{alertname="LeaseStoreNodeNotReady"}', value: 1}

  - name: the only running node waits for a quorum at startup
    interval: 1m
    input_series:
      - {series: 'up{job="lease-store", instance="1"}', values: _x5 1x9}
      - {series: 'up{job="lease-store", instance="2"}', values: _x5 0x9}
      - {series: 'lease_ready{job="lease-store", instance="1"}', values: _x5 0x9}
      - {series: 'lease_raft_leading{job="lease-store", instance="1"}', values: _x5 0x9}
      - {series: 'lease_cluster_healthy{job="lease-store", instance="1"}', values: _x5 0x9}
    promql_expr_test:
      - *healthy
      - expr: *firing
        eval_time: 7m
        exp_samples:
          - {labels: '{alertname="LeaseStoreWithoutLeader"}', value: 1}
          - {labels: '{alertname="LeaseStoreNodeGone"}', value: 1}
          - {labels: '{alertname="LeaseStoreNodeNotReady"}', value: 1}
          - {labels: '{alertname="LeaseStoreDegraded"}', value: 1}

  - name: one job has two cluster ids, and another is restored
    interval: 1m
    input_series:
      - {series: 'lease_cluster_info{job="a", instance="1", cluster_id="a1"}', values: 1x30}
      - {series: 'lease_cluster_info{job="a", instance="2", cluster_id="a1"}', values: 1x4 stale}
      - {series: 'lease_cluster_info{job="a", instance="2", cluster_id="a2"}', values: _x5 1x25}
      - {series: 'lease_cluster_info{job="b", instance="3", cluster_id="b1"}', values: 1x4 stale}
      - {series: 'lease_cluster_info{job="b", instance="3", cluster_id="b2"}', values: _x5 1x25}
    promql_expr_test:
      - *healthy
      - expr: *firing
        eval_time: 6m
        exp_samples:
          - {labels: '{alertname="LeaseStoreClusterIdMismatch"}', value: 1}

  - name: one cluster stays degraded, and another only during a restart
    interval: 1m
    input_series:
      - {series: 'lease_cluster_healthy{job="a", instance="1"}', values: 1x30}
      - {series: 'lease_cluster_healthy{job="a", instance="2"}', values: 1x4 0x30}
      - {series: 'lease_cluster_healthy{job="b", instance="3"}', values: 1x5 0 0 1x30}
    promql_expr_test:
      - *healthy
      - expr: *firing
        eval_time: 7m
        exp_samples:
          - {labels: '{alertname="LeaseStoreDegraded"}', value: 1}

  - name: a hold-off of ten minutes, and one of a minute
    interval: 1m
    input_series:
      - {series: 'lease_hold_off_remaining_seconds{job="a"}', values: _x5 590-60x9 0x9}
      - {series: 'lease_hold_off_remaining_seconds{job="b"}', values: _x5 60 0x20}
    promql_expr_test:
      - *healthy
      - expr: *firing
        eval_time: 5m
        exp_samples: &hold-off
          - {labels: '{alertname="LeaseStoreLongHoldOff"}', value: 1}
      - {expr: *firing, eval_time: 14m, exp_samples: *hold-off}
      - {expr: *firing, eval_time: 15m, exp_samples: []}

  - name: the leader is killed 12 times in five minutes
    interval: 1m
    input_series:
      - {series: 'up{instance="1"}', values: 1x4 0 1 1 0 1x30}
      - {series: 'up{instance="2"}', values: 1x34}
      - {series: 'up{instance="3"}', values: 1x4 1 1 0 1 1x30}
      - {series: 'lease_raft_term{instance="1"}', values: 40x4 stale 45 47 stale 52x30}
      - {series: 'lease_raft_term{instance="2"}', values: 40x4 42 45 47 50 52x30}
      - {series: 'lease_raft_term{instance="3"}', values: 40x4 42 45 stale 50 52x30}
    promql_expr_test:
      - *healthy
      - expr: *firing
        eval_time: 7m
        exp_samples:
          - {labels: '{alertname="LeaseStoreFrequentElections"}', value: 1}
      - {expr: *firing, eval_time: 25m, exp_samples: []}

  - name: a rolling restart of five nodes hits the leader each time, and has two split votes
    interval: 1m
    input_series:
      - {series: 'up{instance="1"}', values: 1x4 0 1x20}
      - {series: 'up{instance="2"}', values: 1x6 0 1x18}
      - {series: 'up{instance="3"}', values: 1x8 0 1x16}
      - {series: 'up{instance="4"}', values: 1x10 0 1x14}
      - {series: 'up{instance="5"}', values: 1x12 0 1x12}
      - {series: 'lease_raft_term{instance="1"}', values: 40x4 stale 41 43 43 44 44 46 46 47x12}
      - {series: 'lease_raft_term{instance="5"}', values: 40x4 41 41 43 43 44 44 46 46 stale 47x11}
    promql_expr_test:
      - &never {expr: 'count_over_time(ALERTS{alertstate="firing"}[1h])', eval_time: 25m, exp_samples: []}

  - name: a restore resets the term, and a node that was cut off learns of old elections
    interval: 1m
    input_series:
      - {series: 'up{job="a"}', values: 1x25}
      - {series: 'lease_raft_term{job="a"}', values: 40x4 2x20}
      - {series: 'up{job="b", instance="1"}', values: 1x25}
      - {series: 'lease_raft_term{job="b", instance="1"}', values: 40x25}
      - {series: 'lease_raft_term{job="b", instance="2"}', values: 20x4 40x20}
    promql_expr_test:
      - *never

  - name: expiries rise while one node is partitioned
    interval: 1m
    input_series:
      - {series: 'lease_leases_expired_total{instance="1"}', values: 0+20x70 1500+100x20}
      - {series: 'lease_leases_expired_total{instance="2"}', values: 0+20x70 1500+100x20}
      - {series: 'lease_leases_expired_total{instance="3"}', values: 0+20x70 1400x20}
    promql_expr_test:
      - {expr: *firing, eval_time: 70m, exp_samples: []}
      - expr: *firing
        eval_time: 76m
        exp_samples:
          - {labels: '{alertname="LeaseStoreExpiriesRising"}', value: 1}

  - name: a burst of expiries follows the death of a node
    interval: 1m
    input_series:
      - {series: 'lease_leases_expired_total{instance="1"}', values: 0x70 30x20}
      - {series: 'lease_leases_expired_total{instance="2"}', values: 0x70 30x20}
      - {series: 'lease_leases_expired_total{instance="3"}', values: 0x70 stale}
    promql_expr_test:
      - {expr: *firing, eval_time: 70m, exp_samples: []}
      - expr: *firing
        eval_time: 73m
        exp_samples:
          - {labels: '{alertname="LeaseStoreExpiriesRising"}', value: 1}

  - name: expiries are steady while a follower catches up
    interval: 1m
    input_series:
      - {series: 'lease_leases_expired_total{instance="1"}', values: 0+20x120}
      - {series: 'lease_leases_expired_total{instance="2"}', values: 0+20x120}
      - {series: 'lease_leases_expired_total{instance="3"}', values: 0+20x70 1400x28 2000+20x20}
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS[120m])', eval_time: 120m, exp_samples: []}

  - name: a few expiries are not added up across nodes
    interval: 1m
    input_series:
      - {series: 'lease_leases_expired_total{instance="1"}', values: 0x70 6x20}
      - {series: 'lease_leases_expired_total{instance="2"}', values: 0x70 6x20}
      - {series: 'lease_leases_expired_total{instance="3"}', values: 0x70 6x20}
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS[90m])', eval_time: 90m, exp_samples: []}

  - name: slow nodes
    interval: 1m
    input_series:
      - {series: 'lease_raft_applied_index{instance="1"}', values: 100x4 30000x30}
      - {series: 'lease_raft_applied_index{instance="2"}', values: 100x30}
      - {series: 'lease_commit_seconds_bucket{le="0.1"}', values: 0+10x4 40x30}
      - {series: 'lease_commit_seconds_bucket{le="1"}', values: 0+10x30}
      - {series: 'lease_commit_seconds_bucket{le="+Inf"}', values: 0+10x30}
    promql_expr_test:
      - *healthy
      - expr: *firing
        eval_time: 11m
        exp_samples:
          - {labels: '{alertname="LeaseStoreNodeBehind"}', value: 1}
          - {labels: '{alertname="LeaseStoreSlowCommits"}', value: 1}

  - name: every limit near full
    interval: 1m
    input_series:
      - {series: 'lease_leases_held', values: 80x4 81x30}
      - {series: 'lease_leases_held_max', values: 100x30}
      - {series: 'lease_state_bytes', values: 80x4 81x30}
      - {series: 'lease_state_bytes_max', values: 100x30}
      - {series: 'lease_waiters', values: 80x4 81x30}
      - {series: 'lease_waiters_max', values: 100x30}
      - {series: 'lease_longest_queue', values: 80x4 81x30}
      - {series: 'lease_longest_queue_max', values: 100x30}
      - {series: 'lease_requests_remembered', values: 80x4 81x30}
      - {series: 'lease_requests_remembered_max', values: 100x30}
      - {series: 'lease_connections', values: 80x4 81x30}
      - {series: 'lease_connections_max', values: 100x30}
      - {series: 'reward_ledger_http_connections', values: 80x4 81x30}
      - {series: 'reward_ledger_http_connections_max', values: 100x30}
      - {series: 'lease_quota_used{prefix="a"}', values: 80x4 81x30}
      - {series: 'lease_quota_max{prefix="a"}', values: 100x30}
      - {series: 'lease_scripts_refused_total', values: 0x4 1x30}
      - {series: 'lease_requests_rate_limited_total', values: 0x4 1x30}
      - {series: 'lease_requests_over_limit_total', values: 0x4 1x30}
      - {series: 'lease_late_writes_total', values: 0x4 1x30}
    promql_expr_test:
      - *healthy
      - expr: *firing
        eval_time: 6m
        exp_samples:
          - {labels: '{alertname="LeaseStoreNearlyFull", limit="max-leases"}', value: 1}
          - {labels: '{alertname="LeaseStoreNearlyFull", limit="max-state-bytes"}', value: 1}
          - {labels: '{alertname="LeaseStoreNearlyFull", limit="max-waiters"}', value: 1}
          - {labels: '{alertname="LeaseStoreNearlyFull", limit="max-waiters-per-name"}', value: 1}
          - {labels: '{alertname="LeaseStoreNearlyFull", limit="max-request-ids"}', value: 1}
          - {labels: '{alertname="LeaseStoreQuotaNearlyFull"}', value: 1}
          - {labels: '{alertname="LeaseStoreScriptsRefused"}', value: 1}
          - {labels: '{alertname="LeaseStoreRequestsRateLimited"}', value: 1}
          - {labels: '{alertname="LeaseStoreRequestsOverLimit"}', value: 1}
          - {labels: '{alertname="LeaseStoreLateWrites"}', value: 1}
          - {labels: '{alertname="LeaseStoreConnectionsNearlyFull"}', value: 1}
          - {labels: '{alertname="RewardLedgerConnectionsNearlyFull"}', value: 1}

  - name: one ledger down and one without its store
    interval: 1m
    input_series:
      - {series: 'up{instance="2"}', values: 1x4 0x30}
      - {series: 'reward_ledger_store_answers{instance="1"}', values: 1x4 0x30}
    promql_expr_test:
      - *healthy
      - expr: *firing
        eval_time: 7m
        exp_samples:
          - {labels: '{alertname="RewardLedgerInstanceDown"}', value: 1}
          - {labels: '{alertname="RewardLedgerStoreSilent"}', value: 1}

  - name: a large backlog that drains slowly
    interval: 1m
    input_series:
      - {series: 'reward_ledger_outbox_open', values: 0x4 5000-1x30}
    promql_expr_test:
      - *healthy
      - expr: *firing
        eval_time: 25m
        exp_samples:
          - {labels: '{alertname="RewardLedgerOutboxBacklog"}', value: 1}

  - name: a small backlog that does not drain
    interval: 1m
    input_series:
      - {series: 'reward_ledger_outbox_open', values: 0x4 3x30}
      - {series: 'reward_ledger_outbox_dead', values: 0x4 1x30}
    promql_expr_test:
      - *healthy
      - expr: *firing
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="RewardLedgerOutboxStalled"}', value: 1}
          - {labels: '{alertname="RewardLedgerDeliveriesGivenUp"}', value: 1}

  - name: one delivery is stuck while others flow
    interval: 1m
    input_series:
      - {series: 'reward_ledger_outbox_oldest_age_seconds', values: 0x4 60+60x30}
    promql_expr_test:
      - *healthy
      - {expr: *firing, eval_time: 19m, exp_samples: []}
      - expr: *firing
        eval_time: 26m
        exp_samples:
          - {labels: '{alertname="RewardLedgerDeliveryOverdue"}', value: 1}

  - name: a payment is reported as both approved and failed
    interval: 1m
    input_series:
      - {series: 'reward_ledger_payments_contradicted', values: 0x4 1x30}
    promql_expr_test:
      - *healthy
      - expr: *firing
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="RewardLedgerPaymentContradicted"}', value: 1}

  - name: a payment attempt is abandoned
    interval: 1m
    input_series:
      - {series: 'reward_ledger_payments_oldest_age_seconds', values: 3x4 60+60x30}
    promql_expr_test:
      - {expr: *firing, eval_time: 19m, exp_samples: []}
      - expr: *firing
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="RewardLedgerPaymentUnresolved"}', value: 1}

  - name: one payment stays pending, and another unrecorded
    interval: 1m
    input_series:
      - {series: 'reward_ledger_payments_pending_age_seconds', values: 603660+60x30}
      - {series: 'reward_ledger_payments_unrecorded', values: 0x4 1x25}
    promql_expr_test:
      - {expr: *firing, eval_time: 19m, exp_samples: []}
      - expr: *firing
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="RewardLedgerPaymentPending"}', value: 1}
          - {labels: '{alertname="RewardLedgerPaymentUnrecorded"}', value: 1}

  - name: a sled ledger was repaired when it started
    interval: 1m
    input_series:
      - {series: 'reward_ledger_repairs_total', values: 0x4 1x25}
    promql_expr_test:
      - *healthy
      - expr: *firing
        eval_time: 6m
        exp_samples:
          - {labels: '{alertname="RewardLedgerRepaired"}', value: 1}

  - name: a claim is stale
    interval: 1m
    input_series:
      - {series: 'reward_ledger_claims_total{outcome="applied"}', values: 0+600x30}
      - {series: 'reward_ledger_claims_total{outcome="stale"}', values: 7x4 8x25}
    promql_expr_test:
      - *healthy
      - expr: *firing
        eval_time: 6m
        exp_samples:
          - {labels: '{alertname="RewardLedgerStaleClaims"}', value: 1}
      - {expr: *firing, eval_time: 20m, exp_samples: []}

  - name: a certificate enters its last 14 days
    interval: 1m
    input_series:
      - {series: 'lease_tls_certificate_expiry_timestamp_seconds', values: 1209870x30}
    promql_expr_test:
      - *healthy
      - expr: *firing
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="LeaseCertificateExpiresSoon"}', value: 1}

  - name: an expired certificate
    interval: 1m
    input_series:
      - {series: 'lease_tls_certificate_expiry_timestamp_seconds', values: _x5 1x9}
    promql_expr_test:
      - *healthy
      - expr: *firing
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="LeaseCertificateExpiresSoon"}', value: 1}
          - {labels: '{alertname="LeaseCertificateExpired"}', value: 1}

  - name: a node drops log lines
    interval: 1m
    input_series:
      - {series: 'lease_log_lines_dropped_total', values: 0x4 9x30}
    promql_expr_test:
      - *healthy
      - expr: *firing
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="LeaseLogLinesDropped"}', value: 1}

  - name: a ledger drops log lines
    interval: 1m
    input_series:
      - {series: 'reward_ledger_log_lines_dropped_total', values: 0x4 9x30}
    promql_expr_test:
      - *healthy
      - expr: *firing
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="LeaseLogLinesDropped"}', value: 1}
