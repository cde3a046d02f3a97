"""Failover: kills, pauses and isolates brokers. No acknowledged record may be lost, duplicated or reordered.

Producers use transactions and abort some deliberately; a read_committed group consumes the rest. Meanwhile the leader
of partition 0 is killed and restarted, paused, partitioned, and given network latency. Shows the unavailability and
recovery time of each fault.
By default, the run starts one StreamBus broker. `--nodes 3` starts three and also targets followers and the controller;
`--nodes 3 --cluster kafka:3` starts Apache Kafka instead. Process faults need a cluster that the run starts.
Takes 5 minutes by default; --duration 1m shortens it.
"""

load("//lib/rates.star", "per_second")

duration = param("duration", dur("5m"), help = "length of the run; the faults are spread over it")
nodes = param("nodes", 1, help = "number of brokers to start")

# Three brokers on two cores barely sustain 3k/s in such small transactions, and would never catch up after a fault.
rate = param("rate", "3k/s" if nodes == 1 else "1k/s", help = "records per second, all producers together")
producers = param("producers", 4, help = "number of producers")
consumers = param("consumers", 3, help = "members of the consumer group")
brokers = param("brokers", "", help = "bootstrap servers, as host:port,…; default: start an embedded broker")

replicas = min(nodes, 3)
payments = topic("loadscript-payments", partitions = 6, replication = replicas, min_insync = max(1, replicas - 1))
leader = target.leader(payments, partition = 0)

# A record's outcome is known only when its transaction ends, so each lasts at most a tenth of a second.
records = max(1, min(50, int((per_second(rate) or 500) / producers / 10)))

def at(share):
    return duration * share / 100

faults = [
    fault.kill(leader, at = at(10), restart_after = min(dur("20s"), at(6))),
    fault.pause(leader, at = at(30), duration = min(dur("15s"), at(5))),
    fault.partition([leader], at = at(50), duration = min(dur("20s"), at(6))),
    fault.latency(target.brokers(), delay = "80ms", jitter = "20ms", at = at(70), duration = min(dur("30s"), at(10))),
]
if nodes > 1:
    faults += [
        fault.kill(target.follower(payments, partition = 1), at = at(20), restart_after = min(dur("20s"), at(6))),
        fault.partition([target.controller()], at = at(60), duration = min(dur("20s"), at(6))),
        fault.restart(target.coordinator("loadscript-bank"), at = at(88)),
    ]

scenario(
    "failover",
    produce(
        payments,
        producers = producers,
        value = gen.bytes("512B"),
        acks = "all",
        idempotent = True,
        transaction = txn(records = records, abort = 0.05),
    ),
    consume(payments, group = "loadscript-bank", members = consumers, isolation = "read_committed", commit = "1s"),
    cluster = local(brokers = nodes) if nodes > 1 else None,
    stages = [hold(duration, rate, name = "steady")],
    faults = faults,
    verify = [no_loss(), no_duplicates(), in_order(), no_corruption(), read_committed()],
    thresholds = [
        "produce.unavailable.max < 60s",
        "recovery.time < 30s",
        threshold("produce.latency.p99 < 500ms", outside_faults = True),
        # A producer waits for the end of each transaction, so it cannot send during a fault. Records 10 s late are dropped.
        threshold("dropped <= 0", outside_faults = True),
    ],
)
