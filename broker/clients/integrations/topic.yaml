# topicctl itself refuses message.downconversion.enable, and a message.format.version after 2.6.
meta: {name: payments, cluster: test, environment: test, region: test}
spec:
  partitions: 3
  replicationFactor: 2
  retentionMinutes: 600
  placement:
    strategy: static
    staticAssignments: [[1, 2], [2, 1], [1, 2]]
  settings:
    cleanup.policy: delete
    message.format.version: 2.6-IV0
    message.timestamp.difference.max.ms: 3600000
