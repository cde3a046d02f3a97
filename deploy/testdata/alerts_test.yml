# Input of `promtool test rules`. rules.yml is the chart's PrometheusRule for the release streambus in the namespace shop.
rule_files: [rules.yml]
tests:
  - name: all pods vanish, while other releases are up or down
    interval: 1m
    input_series:
      - {series: 'up{job="streambus",namespace="shop",pod="streambus-0"}', values: 1+0x9 stale}
      - {series: 'up{job="streambus",namespace="shop",pod="streambus-audit-0"}', values: 1+0x20}
      - {series: 'up{job="streambus",namespace="other",pod="streambus-0"}', values: 0+0x20}
    promql_expr_test:
      - {expr: ALERTS, eval_time: 9m, exp_samples: []}
      - expr: count by (alertname, namespace, statefulset) (ALERTS{alertstate="firing"})
        eval_time: 16m
        exp_samples: [{labels: '{alertname="StreamBusAbsent",namespace="shop",statefulset="streambus"}', value: 1}]

  - name: a demotion alerts once it has lasted
    interval: 1m
    input_series:
      - {series: 'up{job="streambus",namespace="shop",pod="streambus-0"}', values: 1+0x10}
      - {series: 'streambus_demoted{namespace="shop",pod="streambus-0"}', values: 1 1 0+0x8}
      - {series: 'streambus_demoted{namespace="shop",pod="streambus-1"}', values: 1+0x10}
    promql_expr_test:
      - expr: count by (alertname, pod) (ALERTS{alertstate="firing"})
        eval_time: 6m
        exp_samples: [{labels: '{alertname="StreamBusBrokerDemoted",pod="streambus-1"}', value: 1}]

  - name: only a disk that lags for long alerts
    interval: 1m
    input_series:
      # a steady disk, and one of three equally slow disks
      - {series: 'streambus_unflushed_committed_seconds{namespace="shop",pod="streambus-0"}', values: 0.001+0x40}
      - {series: 'streambus_unflushed_committed_seconds{namespace="shop",pod="streambus-1"}', values: 0.02 0 0 0.02 0 0 0.02 0 0 0.02 0 0 0.02 0 0 0.02 0 0 0.02 0 0 0.02 0 0 0.02 0 0 0.02 0 0 0.02 0 0 0.02 0 0 0.02 0 0}
      # a pause at the first scrape, and a long one later
      - {series: 'streambus_unflushed_committed_seconds{namespace="shop",pod="streambus-2"}', values: 0.4 0+0x18 2 4 0+0x18}
      # a disk that takes 10 ms from the fifth minute on, and is idle at one scrape
      - {series: 'streambus_unflushed_committed_seconds{namespace="shop",pod="streambus-3"}', values: 0+0x4 0.012+0x14 0 0.012+0x19}
    promql_expr_test:
      - expr: count by (pod) (count_over_time(ALERTS{alertname="StreamBusDiskLags",alertstate="firing"}[40m]))
        eval_time: 38m
        exp_samples: [{labels: '{pod="streambus-3"}', value: 1}]

  - name: certificates alert in the last fifth of their lifetime, but no more than 14 days ahead
    interval: 1m
    input_series:
      # a lifetime of a day, with 8 hours left and with 4
      - {series: 'streambus_tls_certificate_lifetime_seconds{namespace="shop",pod="streambus-0"}', values: "86400"}
      - {series: 'streambus_tls_certificate_expiry_timestamp_seconds{namespace="shop",pod="streambus-0"}', values: "28800"}
      - {series: 'streambus_tls_certificate_lifetime_seconds{namespace="shop",pod="streambus-1"}', values: "86400"}
      - {series: 'streambus_tls_certificate_expiry_timestamp_seconds{namespace="shop",pod="streambus-1"}', values: "14400"}
      # a lifetime of a year, with 15 days left and with 13
      - {series: 'streambus_tls_certificate_lifetime_seconds{namespace="shop",pod="streambus-2"}', values: "31536000"}
      - {series: 'streambus_tls_certificate_expiry_timestamp_seconds{namespace="shop",pod="streambus-2"}', values: "1296000"}
      - {series: 'streambus_tls_certificate_lifetime_seconds{namespace="shop",pod="streambus-3"}', values: "31536000"}
      - {series: 'streambus_tls_certificate_expiry_timestamp_seconds{namespace="shop",pod="streambus-3"}', values: "1123200"}
      # an older broker, which reports no lifetime
      - {series: 'streambus_tls_certificate_expiry_timestamp_seconds{namespace="shop",pod="streambus-4"}', values: "1123200"}
    promql_expr_test:
      - expr: count by (pod) (ALERTS{alertname="StreamBusCertificateEnds"})
        eval_time: 1m
        exp_samples:
          - {labels: '{pod="streambus-1"}', value: 1}
          - {labels: '{pod="streambus-3"}', value: 1}
          - {labels: '{pod="streambus-4"}', value: 1}

  - name: only a blocked autopilot alerts
    interval: 1m
    input_series:
      - {series: 'streambus_autopilot_state{namespace="shop",pod="streambus-0",state="waiting"}', values: 1+0x20 0+0x20}
      - {series: 'streambus_autopilot_state{namespace="shop",pod="streambus-0",state="blocked"}', values: 0+0x20 1+0x20}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="StreamBusAutopilotBlocked"}', eval_time: 20m, exp_samples: []}
      - expr: count by (pod) (ALERTS{alertname="StreamBusAutopilotBlocked",alertstate="firing"})
        eval_time: 37m
        exp_samples: [{labels: '{pod="streambus-0"}', value: 1}]

  - name: a restart's downtime is no clock jump to alert on
    interval: 1m
    input_series:
      - {series: 'streambus_clock_jump_seconds{namespace="shop",pod="streambus-0"}', values: 3600+0x10}
      - {series: 'streambus_clock_jump_seconds{namespace="shop",pod="streambus-1"}', values: 31536000+0x10}
      - {series: 'streambus_clock_jump_seconds{namespace="shop",pod="streambus-2"}', values: 223200+0x10}
    promql_expr_test:
      - expr: count by (pod, severity) (ALERTS{alertname="StreamBusRetentionWaits",alertstate="firing"})
        eval_time: 6m
        exp_samples: [{labels: '{pod="streambus-2",severity="ticket"}', value: 1}]
      - expr: count by (pod) (ALERTS{alertname="StreamBusClockJump",alertstate="firing"})
        eval_time: 6m
        exp_samples: [{labels: '{pod="streambus-1"}', value: 1}]

  - name: socket memory alerts above twice its budget
    interval: 1m
    input_series:
      - {series: 'streambus_socket_memory_bytes{namespace="shop",pod="streambus-0"}', values: "200"}
      - {series: 'streambus_socket_memory_limit_bytes{namespace="shop",pod="streambus-0"}', values: "100"}
      - {series: 'streambus_socket_memory_bytes{namespace="shop",pod="streambus-1"}', values: "201"}
      - {series: 'streambus_socket_memory_limit_bytes{namespace="shop",pod="streambus-1"}', values: "100"}
    promql_expr_test:
      - expr: count by (pod) (ALERTS{alertname="StreamBusSocketMemory",alertstate="firing"})
        eval_time: 1m
        exp_samples: [{labels: '{pod="streambus-1"}', value: 1}]
