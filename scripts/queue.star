"""Work queue: a share group whose workers retry, reject and crash. No job may be skipped or return once acknowledged.

Workers accept most jobs, release some for another attempt, reject a few, and now and then crash while they hold jobs.
Poison jobs fail until they reach the delivery limit. Rejected and poison jobs must arrive in the dead-letter topic.
Shows the end-to-end latency and the redeliveries. Needs share groups with dead-letter topics, as in Apache Kafka 4.4;
with --dead-letter "", Kafka 4.2 suffices. `--nodes 3 --kill` starts three brokers and kills leaders and the coordinator;
--pause suspends them instead. `--order key` orders the jobs of each key, and verifies that; only StreamBus can.
Takes 1 minute by default; --duration 10s shortens it.
"""

duration = param("duration", dur("1m"), help = "length of the run")
rate = param("rate", "1k/s", help = "jobs per second")
workers = param("workers", 8, help = "members of the share group")
partitions = param("partitions", 3, help = "partitions of the topic")
work = param("work", dur("1ms"), help = "processing time of a job")
release = param("release", "5%", help = "attempts that fail and are retried")
reject = param("reject", "0.5%", help = "jobs that are rejected")
poison = param("poison", "0.1%", help = "jobs that fail at every attempt")
crash = param("crash", "0.01%", help = "attempts that crash their worker")
acquire = param("acquire", "batch_optimized", help = "acquire mode: batch_optimized or record_limit")
max_records = param("max_records", 100, help = "jobs per fetch")
dead_letter = param("dead_letter", "dlq.loadscript-jobs", help = "dead-letter topic; empty: none")
order = param("order", "none", help = "none, or key: one job of each key at a time, in order")
distinct_keys = param("keys", 1000, help = "distinct keys, with --order key")
nodes = param("nodes", 1, help = "number of brokers to start")
kill = param("kill", False, help = "kill and restart two partition leaders and the group's coordinator")
pause = param("pause", False, help = "suspend the same brokers for 5 s each, or a tenth of the run")
brokers = param("brokers", "", help = "bootstrap servers, as host:port,…; default: start an embedded broker")

jobs = topic("loadscript-jobs", partitions = partitions)
victims = [target.leader(jobs, partition = 0), target.coordinator("loadscript-workers"), target.leader(jobs, partition = partitions - 1)]

scenario(
    "queue",
    produce(jobs, producers = 2, key = keys.uniform(distinct_keys) if order == "key" else None, value = gen.bytes("512B"), acks = "all", idempotent = True),
    share_consume(
        jobs,
        group = "loadscript-workers",
        members = workers,
        think_time = work,
        release = release,
        reject = reject,
        poison = poison,
        crash = crash,
        acquire = acquire,
        max_records = max_records,
        order = order,
        dead_letter = dead_letter or None,
    ),
    cluster = local(brokers = nodes) if nodes > 1 else None,
    stages = [hold(duration, rate, name = "steady")],
    warmup = min(dur("10s"), duration / 10),
    faults = [
        fault.kill(victim, at = duration * (3 + 5 * i) / 20, restart_after = min(dur("20s"), duration / 20))
        for i, victim in enumerate(victims if kill else [])
    ] + [
        fault.pause(victim, at = duration * (5 + 5 * i) / 20, duration = min(dur("5s"), duration / 10))
        for i, victim in enumerate(victims if pause else [])
    ],
    verify = [no_loss(), no_duplicates(), no_corruption(), all_finished(), no_redelivery_after_ack()] +
             ([in_key_order()] if order == "key" else []),
    thresholds = [
        threshold("e2e.latency.p99 < 1s", outside_faults = kill or pause),
        threshold("dropped <= 0", outside_faults = kill or pause),
    ],
)
