# Alerts for StreamBus brokers. Tests run `promtool check rules` and check each metric against docs/reference/metrics.md.
# Severity "page": data or availability is at risk now. "ticket": it will be soon.
groups:
  - name: streambus
    rules:
      - alert: StreamBusDown
        expr: up{job="streambus"} == 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} is down or cannot be scraped"
          do: "Run systemctl status streambus and journalctl -u streambus -n 50. Exit code 75 means the data directory is in use; 78 means invalid configuration."

      # A pod that is deleted or cannot be scheduled is no target, so it has no `up` series at all.
      - alert: StreamBusAbsent
        expr: absent(up{job="streambus"})
        for: 5m
        labels: {severity: page}
        annotations:
          summary: "Prometheus finds no broker to scrape"
          do: "On Kubernetes, run kubectl describe on the StatefulSet, and look for pending pods. Otherwise check that the scrape job is named streambus."

      - alert: StreamBusDiskFailed
        expr: streambus_disk_failed == 1
        labels: {severity: page}
        annotations:
          summary: "a disk write or flush failed on {{ $labels.instance }}; the broker no longer acknowledges writes"
          do: "Check dmesg and smartctl. Restart the broker once the disk is healthy; it recovers all acknowledged records."

      - alert: StreamBusDiskHangs
        expr: streambus_disk_unanswered_seconds > 5
        labels: {severity: page}
        annotations:
          summary: "disk I/O on {{ $labels.instance }} has been stalled for {{ $value | humanizeDuration }}; producers are blocked"
          do: "Check dmesg and iostat -x 1. In a cluster, leadership fails over to other brokers if they are all up."

      - alert: StreamBusUploadLag
        expr: streambus_remote_upload_overdue_seconds > 600 or streambus_remote_enabled == 0
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "uploads from {{ $labels.instance }} to tiered storage are late; backups lack the newest records, and the local disk fills"
          do: "Run streambus bucket. The broker's log gives the store's error; also check remote.log.manager.copy.max.bytes.per.second."

      - alert: StreamBusRetentionWaits
        expr: streambus_clock_jump_seconds > 86400 <= 432000
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} was down for {{ $value | humanizeDuration }}, or its clock has jumped; within a day, retention will count that time"
          do: "Correct the clock today if it is wrong. Otherwise the wait ends by itself, or with streambus cluster confirm-time."

      # Five days exceed a long weekend, and are most of the default retention.
      - alert: StreamBusClockJump
        expr: streambus_clock_jump_seconds > 432000
        for: 5m
        labels: {severity: page}
        annotations:
          summary: "the clock of {{ $labels.instance }} has advanced by {{ $value | humanizeDuration }}; within a day, retention will delete by it"
          do: "Correct the clock if it is wrong. If the broker was really down that long, streambus cluster confirm-time ends the wait."

      - alert: StreamBusBackupOld
        expr: streambus_backup_age_seconds > 900 and streambus_bucket_detached == 0
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "the last backup that {{ $labels.instance }} knows of is {{ $value | humanizeDuration }} old"
          do: "Run streambus bucket, which shows the controller's error. This rule assumes a remote.backup.interval.ms of at most 5 minutes."

      - alert: StreamBusBucketDetached
        expr: streambus_bucket_detached == 1
        labels: {severity: page}
        annotations:
          summary: "the cluster of {{ $labels.instance }} is detached from its bucket: nothing is backed up, and the local disk fills"
          do: "The controller's log says why. Find out which cluster should own the bucket; see docs/reference/recovery.md."

      - alert: StreamBusBucketObjectsMissing
        expr: streambus_bucket_missing_objects > 0
        labels: {severity: page}
        annotations:
          summary: "the bucket of {{ $labels.instance }} lacks {{ $value }} objects; their records cannot be read or restored"
          do: "streambus bucket verify lists them. Look for a lifecycle rule that deletes objects, and recover them from the store's versions."

      - alert: StreamBusBucketCheckFails
        expr: streambus_bucket_check_failed == 1
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "the bucket has not passed its check since {{ $labels.instance }} started"
          do: "Run streambus cluster, which shows the error. Check remote.storage.url and the credentials."

      - alert: StreamBusBucketJobsFail
        expr: streambus_bucket_failing_jobs > 0
        for: 3h
        labels: {severity: ticket}
        annotations:
          summary: "backups or garbage collection keep failing on {{ $labels.instance }}"
          do: "Run streambus bucket, which shows the error. Garbage collection needs the permission to delete objects."

      - alert: StreamBusRemoteReadsFail
        expr: sum by (instance, topic) (rate(streambus_remote_errors_total{direction="download"}[5m])) > 0.1
        for: 10m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} cannot read old records of {{ $labels.topic }} from tiered storage"
          do: "The broker's log names the object and the error. If objects are corrupt or missing, run streambus bucket verify."

      - alert: StreamBusDamage
        expr: streambus_damaged_stretches > 0 or streambus_partitions_offline > 0
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} has corrupt records or an offline replica, which it does not serve"
          do: "Its /readyz has the cause. For replica_needs_space, free disk space or reassign the partition; for files_exhausted, raise the limit. The broker repairs corrupt records from another replica or the bucket. If they persist, list them with streambus log verify --online DATA-DIR and restore them from a backup or their source; see docs/reference/recovery.md."

      - alert: StreamBusReplicasDiffer
        expr: streambus_partitions_divergent > 0
        for: 5m
        labels: {severity: page}
        annotations:
          summary: "In-sync replicas of partitions that {{ $labels.instance }} leads have different contents"
          do: "No replica is replaced without a majority, or below min ISR. streambus cluster verify shows which differ; see docs/reference/recovery.md."

      - alert: StreamBusLastCopySetAside
        expr: streambus_set_aside_last_copies > 0
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} has set aside the last copy of committed records, which the replicas lack"
          do: "Its /readyz names the directory. Print the records with streambus log dump --values, produce them again if they are needed, and then delete it; see docs/reference/recovery.md."

      - alert: StreamBusReplicasDiffered
        expr: increase(streambus_replica_verifications_total{result="differ"}[1h]) > 0
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} has found in-sync replicas with different contents"
          do: "Its log names the partition and the brokers. A minority is copied again, but consumers may have read from it; find out what happened to its disk."

      - alert: StreamBusNotReady
        expr: streambus_ready == 0
        for: 5m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} is running but not ready"
          do: "curl http://HOST:9644/readyz shows the reason and the recovery progress."

      - alert: StreamBusStableOffsetStalled
        # The coordinator aborts a transaction after at most transaction.max.timeout.ms, 900 s by default.
        expr: streambus_partition_stable_offset_stalled_seconds > 960
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "An open transaction has blocked read_committed consumers of {{ $labels.topic }}-{{ $labels.partition }} for {{ $value | humanizeDuration }}"
          do: "On a mirror topic, start the mirror. Otherwise check that __transaction_state has its leaders and min ISR, then use find-hanging and abort of kafka-transactions.sh."

      - alert: StreamBusCompactionBehind
        expr: streambus_compaction_backlog_seconds > 3600
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "A log on {{ $labels.instance }} has been due for compaction for {{ $value | humanizeDuration }}"
          do: "Raise log.cleaner.threads or log.cleaner.io.max.bytes.per.second, and check that the disk has room for a compacted segment."

      - alert: StreamBusNearCapacity
        expr: streambus_capacity_used / streambus_capacity_limit > 0.9
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} holds {{ $value | humanizePercentage }} of the {{ $labels.resource }} that its limits allow"
          do: "Raise the open-file limit, the memory limit or, for mappings, vm.max_map_count; add brokers; or delete topics, groups or ACLs."

      - alert: StreamBusNoController
        expr: streambus_controller_known == 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} has no active controller: metadata changes and leader failover are unavailable"
          do: "A majority of the quorum voters must be running and connected. curl http://HOST:9644/readyz lists the unreachable ones."

      - alert: StreamBusPartitionsLeaderless
        expr: streambus_partitions_leaderless > 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $value }} partitions have no leader and are unavailable"
          do: "Start the brokers that host their replicas; streambus cluster shows which are down."

      - alert: StreamBusUnderMinISR
        expr: streambus_partitions_under_min_isr > 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $value }} partitions led by {{ $labels.instance }} are below min.insync.replicas and reject produce requests with acks=all"
          do: "Restore the brokers that are down; streambus cluster lists them."

      - alert: StreamBusDiskFull
        expr: increase(streambus_disk_full_refusals_total[5m]) > 0
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} is rejecting writes because its disk is full"
          do: "Free disk space, or shorten retention: streambus config set --topic TOPIC retention.ms=... No acknowledged record is lost, and producers retry."

      - alert: StreamBusFilesExhausted
        expr: increase(streambus_scarce_refusals_total[5m]) > 0
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} is rejecting writes because it is out of file descriptors or memory"
          do: "Raise the open-file limit (LimitNOFILE=), or delete topics. No acknowledged record is lost, and producers retry."

      - alert: StreamBusBrokerAway
        expr: streambus_brokers{state="fenced"} > 0
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $value }} brokers are fenced (down or not ready)"
          do: "streambus cluster lists them. Start them, or unregister any that will not return. See docs/operations/cluster.md."

      # Each of three equal disks is the last to flush for about a third of the time, and a pause hits few scrapes. So the
      # rule needs a lag in three quarters of the scrapes.
      - alert: StreamBusDiskLags
        expr: quantile_over_time(0.25, streambus_unflushed_committed_seconds[15m]) > 0.005
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "the disk of {{ $labels.instance }} lags by {{ $value | humanizeDuration }} or more, so the newest committed records are on one disk less"
          do: "Compare streambus_commit_seconds of the brokers, and check iostat -x 1. See docs/operations/troubleshooting.md#one-disk-lags."

      - alert: StreamBusBrokerDemoted
        expr: streambus_demoted > 0
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} is demoted, so commits have one copy less"
          do: "streambus cluster says why. Repair or replace a slow disk, or run streambus cluster promote ID. See docs/operations/cluster.md#demote-a-slow-broker."

      - alert: StreamBusUnderReplicated
        expr: streambus_partitions_under_replicated > 0
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $value }} partitions led by {{ $labels.instance }} are under-replicated; another broker failure may make them unavailable"
          do: "If all brokers are up and none is demoted, a follower is lagging: streambus_partitions_catching_up shows which. Check its disk and network."

      - alert: StreamBusLowReplicationFactor
        expr: streambus_partitions_low_replication_factor > 0
        for: 30m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $value }} partitions have no replica to spare, or fewer than default.replication.factor"
          do: "streambus cluster names the topics. Add brokers if necessary, then run streambus topic alter TOPIC --replication-factor N."

      - alert: StreamBusTooFewRacks
        expr: streambus_partitions_in_too_few_racks > 0
        for: 30m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $value }} partitions have several replicas in one rack and none in another; the loss of a rack may make them unavailable"
          do: "Run streambus cluster balance."

      - alert: StreamBusAutopilotBlocked
        expr: streambus_autopilot_state{state="blocked"} > 0
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "The autopilot cannot heal or balance the cluster"
          do: "streambus cluster says why, and what to do. See docs/reference/autopilot.md#healing-and-balancing."

      - alert: StreamBusReassignmentStuck
        expr: streambus_partitions_reassigning > 0 and changes(streambus_partitions_reassigning[6h]) == 0
        for: 1h
        labels: {severity: ticket}
        annotations:
          summary: "{{ $value }} partitions have been in reassignment for hours"
          do: "Check streambus cluster for a broker that is down or full, and the throttle. streambus cluster reassign --cancel undoes them."

      - alert: StreamBusDiskAlmostFull
        expr: streambus_disk_free_bytes < 0.15 * streambus_disk_size_bytes and streambus_disk_size_bytes > 0
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "the disk of {{ $labels.instance }} is more than 85% full"
          do: "Add disk space, shorten retention, or move replicas to emptier brokers with streambus cluster balance."

      # Issuers renew a short-lived certificate when a half or a third of its lifetime is left.
      - alert: StreamBusCertificateEnds
        expr: >-
          streambus_tls_certificate_expiry_timestamp_seconds - time() < 14 * 24 * 3600
          unless streambus_tls_certificate_expiry_timestamp_seconds - time() > streambus_tls_certificate_lifetime_seconds / 5
        labels: {severity: ticket}
        annotations:
          summary: "a certificate of listener {{ $labels.listener }} on {{ $labels.instance }} expires in {{ $value | humanizeDuration }}; clients will then fail to connect"
          do: "Replace it (streambus tls renew DIR, if tls init created it). The broker reloads it without a restart."

      - alert: StreamBusCertificateExpired
        expr: streambus_tls_certificate_expired == 1
        labels: {severity: page}
        annotations:
          summary: "a certificate of listener {{ $labels.listener }} on {{ $labels.instance }} has expired, so new connections fail"
          do: "Replace the files; streambus cluster names the certificate. Restart no broker until then, because open connections still work."

      - alert: StreamBusSigningKeysMissing
        expr: streambus_oauth_signing_keys == 0
        for: 2m
        labels: {severity: page}
        annotations:
          summary: "listener {{ $labels.listener }} on {{ $labels.instance }} has no signing keys, and rejects all OAuth tokens"
          do: "Check the identity provider; /readyz has the error. Restart no other broker, because it would lose its keys too."

      - alert: StreamBusSigningKeysStale
        expr: streambus_oauth_refresh_failed == 1 and streambus_oauth_signing_keys > 0
        for: 30m
        labels: {severity: ticket}
        annotations:
          summary: "listener {{ $labels.listener }} on {{ $labels.instance }} cannot refresh its OAuth signing keys"
          do: "Check the identity provider; /readyz has the error. Tokens with new keys are rejected, and a restart would reject all."

      - alert: StreamBusCertificateRefused
        expr: streambus_tls_reload_failed == 1
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "certificate reload failed for listener {{ $labels.listener }} on {{ $labels.instance }}; the previous certificate is still in use"
          do: "The broker's log and streambus config check FILE give the reason. Fix the files before the previous certificate expires."

      - alert: StreamBusLoginsFail
        expr: sum by (instance, listener) (rate(streambus_logins_total{result="failed"}[5m])) > 1
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "more than one authentication failure per second on listener {{ $labels.listener }} of {{ $labels.instance }}: stale credentials or password guessing"
          do: "The broker's log has the user, address and reason (authentication failed)."

      - alert: StreamBusDiskFillsUp
        expr: predict_linear(streambus_disk_free_bytes[6h], 24 * 3600) < streambus_disk_reserve_bytes and streambus_disk_free_bytes >= 0
        for: 30m
        labels: {severity: ticket}
        annotations:
          summary: "the disk of {{ $labels.instance }} will be full within a day at the current rate"
          do: "Add disk space, or shorten the retention of the largest topics (streambus_partition_size_bytes)."

      - alert: StreamBusSlowFlush
        expr: histogram_quantile(0.99, sum by (instance, le) (rate(streambus_commit_seconds_bucket{durability="fsync"}[5m]))) > 0.1
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "p99 group commit latency on {{ $labels.instance }} is above 100 ms"
          do: "Measure fsync latency with bin/preflight --dir DATA-DIR, and look for other writers with iostat -x 1. See docs/operations/troubleshooting.md#high-latency."

      - alert: StreamBusReplayGrows
        expr: streambus_replay_bytes > 4e9
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "crash recovery on {{ $labels.instance }} would replay {{ $value | humanize1024 }}B"
          do: "Checkpoints are falling behind: check streambus_last_checkpoint_timestamp_seconds and the broker's log."

      - alert: StreamBusConnectionsNearLimit
        expr: streambus_connections > 0.9 * streambus_connections_limit
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} is near max.connections"
          do: "Find the clients that open the connections (ss -tn), or raise max.connections and the open-file limit."

      - alert: StreamBusRequestMemory
        expr: streambus_request_memory_waiting > 0
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "connections to {{ $labels.instance }} are waiting for request memory"
          do: "Producers send faster than the disk can write, or queued.max.request.bytes is too small for their number."

      - alert: StreamBusSocketMemory
        expr: streambus_socket_memory_bytes > 2 * streambus_socket_memory_limit_bytes
        labels: {severity: ticket}
        annotations:
          summary: "socket buffers of {{ $labels.instance }} hold {{ $value | humanize1024 }}B, over a quarter of its memory limit"
          do: "Many producers wait for the disk or a quota. Raise the memory limit, or lower socket.receive.buffer.bytes. See docs/reference/limits.md."

      - alert: StreamBusPanic
        expr: increase(streambus_connection_panics_total[10m]) > 0
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} recovered from a panic, which is a bug"
          do: "Please report the stack trace from the broker's log."

      - alert: StreamBusMalformedRequests
        expr: rate(streambus_requests_malformed_total[5m]) > 1
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} is receiving malformed requests"
          do: "Run bin/wiredump on a packet capture to see them. A common cause is a TLS client on a plaintext port."

      - alert: StreamBusDeadLettersStuck
        expr: streambus_share_unfinished_records{state="dead_letter_pending"} > 0 and on (instance) rate(streambus_share_dead_letter_errors_total[2m]) > 0
        for: 5m
        labels: {severity: page}
        annotations:
          summary: "share group {{ $labels.group }} cannot write {{ $value }} dead letters for {{ $labels.topic }}; the partition pauses at share.partition.max.record.locks"
          do: "The broker's log has the reason (cannot write dead letters). Usually the dead-letter topic is missing or lacks errors.deadletterqueue.group.enable=true. The records are kept meanwhile, until their topic's retention deletes them."

      - alert: StreamBusDeadLetterTopicMisconfigured
        expr: streambus_share_group_dead_letter_topic_misconfigured > 0
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "the dead-letter topic of share group {{ $labels.group }} would refuse or lose letters: {{ $labels.reason }}"
          do: "The log of {{ $labels.instance }} has advice (dead-letter topic is misconfigured). Fix the topic or the group before a job fails."

      - alert: StreamBusShareRecordsExpiring
        expr: streambus_share_group_retention_used_ratio > 0.5
        for: 5m
        labels: {severity: page}
        annotations:
          summary: "the oldest unfinished record of share group {{ $labels.group }} in {{ $labels.topic }} has used {{ $value | humanizePercentage }} of the topic's retention"
          do: "Retention deletes records whether or not they are finished. streambus group describe {{ $labels.group }} shows whether the group has members, and what waits. Start or add consumers, or raise the topic's retention."

      - alert: StreamBusShareRecordsLost
        expr: increase(streambus_share_lost_records_total[10m]) > 0
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} deleted records before a share group had finished them"
          do: "streambus_share_group_lost_records_total shows which group lost them. Add consumers, or raise the topic's retention."

      - alert: KafkaConsumerGroupLag
        expr: kafka_consumergroup_lag_sum > 100000 and deriv(kafka_consumergroup_lag_sum[15m]) > 0
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "consumer group {{ $labels.consumergroup }} lags {{ $value }} records behind on {{ $labels.topic }}, and the lag is growing"
          do: "streambus group describe {{ $labels.consumergroup }} shows its members and partitions."
