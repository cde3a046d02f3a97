"""Kill, freeze and cut off brokers under load: nothing that was acknowledged may be lost, repeated or reordered.

Records go in transactions, some of which are aborted on purpose, and a group reads what was committed. Meanwhile the broker
that leads partition 0 is killed and comes back, is frozen, is cut off, and gets slow links. Shows how long each of them keeps
records waiting, and how soon rate and latency are as before.
Without --brokers, one StreamBus broker is started and killed. `--nodes 3` starts three, and then the followers and the controller
have their turn too; `--nodes 3 --cluster kafka:3` starts Apache Kafka's instead. Faults of processes need a cluster that the run
starts.
Takes 5 minutes as it stands; --duration 1m makes everything shorter.
"""

load("//lib/rates.star", "per_second")

duration = param("duration", dur("5m"), help = "length of the run; the faults are spread over it")
nodes = param("nodes", 1, help = "brokers of the cluster that is started")

# Three brokers that share two cores hardly take 3k/s in such small transactions, and would never catch up after a fault.
rate = param("rate", "3k/s" if nodes == 1 else "1k/s", help = "records per second, all producers together")
producers = param("producers", 4, help = "clients that produce")
consumers = param("consumers", 3, help = "members of the consumer group")
brokers = param("brokers", "", help = "bootstrap host:port,… of the cluster; none: a broker of its own is started")

replicas = min(nodes, 3)
payments = topic("loadscript-payments", partitions = 6, replication = replicas, min_insync = max(1, replicas - 1))
leader = target.leader(payments, partition = 0)

# A record's outcome is known when its transaction ends: so none lasts longer than a tenth of a second.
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
        # A producer waits for the end of each transaction, so it cannot send while a fault lasts. What is 10 s late is dropped.
        threshold("dropped <= 0", outside_faults = True),
    ],
)
