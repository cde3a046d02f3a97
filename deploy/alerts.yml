# Alerts for StreamBus brokers. `promtool check rules` passes it, and a test holds every metric against docs/reference/metrics.md.
# Severity "page": data, or service, is at stake now. "ticket": it will be.
groups:
  - name: streambus
    rules:
      - alert: StreamBusDown
        expr: up{job="streambus"} == 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          do: "systemctl status streambus; journalctl -u streambus -n 50. Exit code 75: the data directory is in use; 78: bad configuration."

      - alert: StreamBusDiskFailed
        expr: streambus_disk_failed == 1
        labels: {severity: page}
        annotations:
          summary: "a write or flush has failed on {{ $labels.instance }}; nothing is acknowledged any more"
          do: "Look at dmesg and smartctl. Restart the broker once the disk is well: it recovers what was acknowledged."

      - alert: StreamBusDiskHangs
        expr: streambus_disk_unanswered_seconds > 5
        labels: {severity: page}
        annotations:
          summary: "the disk of {{ $labels.instance }} has not answered for {{ $value | humanizeDuration }}; clients that write wait for it"
          do: "Look at dmesg and iostat -x 1. In a cluster other brokers take over meanwhile, if none is away."

      - alert: StreamBusDamage
        expr: streambus_damaged_stretches > 0 or streambus_partitions_offline > 0
        labels: {severity: page}
        annotations:
          summary: "records on {{ $labels.instance }} are damaged on the disk and not served"
          do: "In a cluster the broker copies them anew from another one. If it goes on, or the broker is alone: streambus log verify --online DATA-DIR says which. Bring them back from a backup or from their source; docs/operations/backup-and-recovery.md."

      - alert: StreamBusNotReady
        expr: streambus_ready == 0
        for: 5m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} runs and does not serve"
          do: "curl http://HOST:9644/readyz says why, and how far recovery is."

      - alert: StreamBusNoController
        expr: streambus_controller_known == 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} knows of no controller: nothing about the cluster can be changed, and nobody takes over from a broker that is lost"
          do: "More than half of the brokers that vote must run and reach each other. curl http://HOST:9644/readyz names those that do not answer."

      - alert: StreamBusPartitionsLeaderless
        expr: streambus_partitions_leaderless > 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $value }} partitions have no leader: nobody can write or read them"
          do: "Start the brokers that have them: streambus cluster says which are away."

      - alert: StreamBusUnderMinISR
        expr: streambus_partitions_under_min_isr > 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $value }} partitions that {{ $labels.instance }} leads have fewer replicas in sync than min.insync.replicas: producers with acks=all are refused"
          do: "Bring back the brokers that are away: streambus cluster names them."

      - alert: StreamBusDiskFull
        expr: increase(streambus_disk_full_refusals_total[5m]) > 0
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} refuses records for lack of disk space"
          do: "Free space, or shorten retention: streambus config set --topic TOPIC retention.ms=... Nothing acknowledged is lost, producers retry."

      - alert: StreamBusFilesExhausted
        expr: increase(streambus_scarce_refusals_total[5m]) > 0
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} refuses records for lack of file descriptors or memory"
          do: "Raise the limit of open files (LimitNOFILE=), or delete topics. Nothing acknowledged is lost, producers retry."

      - alert: StreamBusBrokerAway
        expr: streambus_brokers{state="fenced"} > 0
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $value }} brokers of the cluster are away"
          do: "streambus cluster names them. Start them, or take out one that does not come back. See docs/operations/cluster.md."

      - alert: StreamBusUnderReplicated
        expr: streambus_partitions_under_replicated > 0
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $value }} partitions that {{ $labels.instance }} leads lack a replica in sync: one more broker lost may stop them"
          do: "If no broker is away, one is too slow: streambus_partitions_catching_up says which. Look at its disk and its network."

      - alert: StreamBusCertificateEnds
        expr: streambus_tls_certificate_expiry_timestamp_seconds - time() < 14 * 24 * 3600
        labels: {severity: ticket}
        annotations:
          summary: "a certificate of listener {{ $labels.listener }} on {{ $labels.instance }} ends within two weeks; then no client can connect"
          do: "Put a new one in its place (streambus tls renew DIR, if tls init made it). The broker takes it without a restart."

      - alert: StreamBusCertificateRefused
        expr: streambus_tls_reload_failed == 1
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "new certificate files of listener {{ $labels.listener }} on {{ $labels.instance }} cannot be used; the old ones still are"
          do: "The broker's log says why, and so does streambus config check FILE. Mend them before the old certificate ends."

      - alert: StreamBusLoginsFail
        expr: sum by (instance, listener) (rate(streambus_logins_total{result="failed"}[5m])) > 1
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "more than one login a second fails at listener {{ $labels.listener }} on {{ $labels.instance }}: a client has an old password, or somebody guesses"
          do: "The broker's log names the user, the address and the reason (login refused)."

      - alert: StreamBusDiskFillsUp
        expr: predict_linear(streambus_disk_free_bytes[6h], 24 * 3600) < streambus_disk_reserve_bytes and streambus_disk_free_bytes >= 0
        for: 30m
        labels: {severity: ticket}
        annotations:
          summary: "the disk of {{ $labels.instance }} will be full within a day at this pace"
          do: "Add space, or shorten retention of the largest topics (streambus_partition_size_bytes)."

      - alert: StreamBusSlowFlush
        expr: histogram_quantile(0.99, sum by (instance, le) (rate(streambus_commit_seconds_bucket{durability="fsync"}[5m]))) > 0.1
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "one group commit in a hundred takes more than 100 ms on {{ $labels.instance }}"
          do: "docs/operations/troubleshooting.md#high-latency: bin/preflight --dir DATA-DIR measures a flush; look at what else writes (iostat -x 1)."

      - alert: StreamBusReplayGrows
        expr: streambus_replay_bytes > 4e9
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "a start of {{ $labels.instance }} after a crash would read {{ $value | humanize1024 }}B"
          do: "Checkpoints do not come: look at streambus_last_checkpoint_timestamp_seconds and the broker's log."

      - alert: StreamBusConnectionsNearLimit
        expr: streambus_connections > 0.9 * streambus_connections_limit
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} is near max.connections"
          do: "Find who opens them (ss -tn), or raise max.connections and the limit of open files."

      - alert: StreamBusRequestMemory
        expr: streambus_request_memory_waiting > 0
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "connections of {{ $labels.instance }} wait for memory for requests"
          do: "Producers send more than the disk takes, or queued.max.request.bytes is small for so many of them."

      - alert: StreamBusPanic
        expr: increase(streambus_connection_panics_total[10m]) > 0
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} has contained a panic, which is a bug"
          do: "Please report the stack in its log."

      - alert: StreamBusMalformedRequests
        expr: rate(streambus_requests_malformed_total[5m]) > 1
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "somebody sends {{ $labels.instance }} what is no Kafka"
          do: "bin/wiredump on a capture shows what comes; a client with TLS against a plain port looks like that."

      - alert: KafkaConsumerGroupLag
        expr: kafka_consumergroup_lag_sum > 100000 and deriv(kafka_consumergroup_lag_sum[15m]) > 0
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "group {{ $labels.consumergroup }} is {{ $value }} records behind on {{ $labels.topic }}, and falls back"
          do: "streambus group describe {{ $labels.consumergroup }} shows members and partitions."
