"""Kill, freeze and cut off leaders under load; nothing that was acked may be lost."""

payments = topic("payments", partitions = 6, replication = 3, min_insync = 2)
leader = target.leader(payments, partition = 0)

scenario(
    "failover",
    produce(payments, value = gen.bytes("512B"), acks = "all", idempotent = True,
            transaction = txn(records = 50, abort = 0.05)),
    consume(payments, group = "bank", members = 3, isolation = "read_committed"),
    cluster = local(brokers = 3),
    rate = "3k/s",
    duration = "5m",
    faults = [
        fault.kill(leader, at = "30s", restart_after = "20s"),
        fault.pause(leader, at = "90s", duration = "15s"),
        fault.partition([target.controller()], at = "140s", duration = "20s"),
        fault.latency(target.brokers(), delay = "80ms", jitter = "20ms", at = "190s", duration = "30s"),
        fault.slow_disk(target.follower(payments, partition = 1), delay = "200ms", at = "240s", duration = "30s"),
    ],
    verify = [no_loss(), no_duplicates(), in_order(), read_committed()],
    thresholds = [
        "produce.unavailable.max < 5s",
        "recovery.time < 10s",
        threshold("produce.latency.p99 < 30ms", outside_faults = True),
    ],
)
