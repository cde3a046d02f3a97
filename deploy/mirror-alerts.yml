# Alerts for `streambus mirror --http`, scraped as the job streambus-mirror. Load them only where a mirror must run.
groups:
  - name: streambus-mirror
    rules:
      - alert: StreamBusMirrorDown
        expr: absent(up{job="streambus-mirror"}) or up{job="streambus-mirror"} == 0
        for: 5m
        labels: {severity: page}
        annotations:
          summary: "the mirror is not running or cannot be scraped, so the standby falls behind"
          do: "The mirror's last output says why it ended. It does not start while either cluster is down, or after a cutover."

      - alert: StreamBusMirrorStale
        expr: streambus_mirror_staleness_seconds > 300
        labels: {severity: page}
        annotations:
          summary: "a failover would lose the last {{ $value | humanizeDuration }} of {{ $labels.topic }}"
          do: "/readyz of {{ $labels.instance }} gives the reason. Without an error, compare streambus_mirror_records_total with the source's traffic, and check the network and the quotas."

      - alert: StreamBusMirrorOffsetsStale
        expr: streambus_mirror_offsets_staleness_seconds > 300
        labels: {severity: page}
        annotations:
          summary: "the standby's committed offsets are {{ $value | humanizeDuration }} old"
          do: "The mirror's output names the groups that fail. Check their coordinators on both clusters, and the mirror's permissions."

      # A mirror that keeps restarting never reports a high staleness.
      - alert: StreamBusMirrorNotReady
        expr: max_over_time(streambus_mirror_ready[15m]) == 0
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "the mirror {{ $labels.instance }} has not been ready for at least 15 minutes"
          do: "That is expected during the first copy. Otherwise /readyz names the topics that fail and what differs; check also whether the mirror restarts."

      - alert: StreamBusMirrorUsersMissing
        expr: streambus_mirror_missing_users > 0
        for: 1h
        labels: {severity: ticket}
        annotations:
          summary: "{{ $value }} users could not authenticate after a failover"
          do: "Passwords cannot be mirrored. The mirror's output names the users; create them on the standby with streambus user create."

      - alert: StreamBusMirrorTopicDeleted
        expr: streambus_mirror_deleted_topics > 0
        labels: {severity: ticket}
        annotations:
          summary: "the primary has deleted {{ $value }} topics, and the standby has their last copies"
          do: "The mirror's output names them, and says when they expire. If a deletion was a mistake, recover the copy before then. Otherwise let it expire, or delete it on the standby."
