"""Network faults: symmetric and one-way partitions, then packet loss, a bandwidth limit and latency.

The broker keeps running; the faults are injected in loadscript's proxy. Shows how long records wait, that lost
acknowledgements cause no loss or duplicates, and how soon the cluster recovers. The target is the leader of partition
0. With --nodes 3, it is also isolated from the other brokers, the link to one follower breaks, and a new leader is
elected. With --brokers, inter-broker traffic cannot be intercepted, so the clients are isolated instead.
Takes 4 minutes by default; --duration 40s shortens it.
"""

duration = param("duration", dur("4m"), help = "length of the run; the faults are spread over it")
rate = param("rate", "1k/s", help = "records per second, all producers together")
producers = param("producers", 4, help = "number of producers")
consumers = param("consumers", 3, help = "members of the consumer group")
partitions = param("partitions", 6, help = "partitions of the topic")
nodes = param("nodes", 1, help = "number of brokers to start")
brokers = param("brokers", "", help = "bootstrap servers, as host:port,…; default: start an embedded broker")

events = topic("loadscript-partition", partitions = partitions)
leader = target.leader(events, partition = 0)
cut = [target.client("produce:partition"), target.client("consume:partition:partition")] if brokers else [leader]

def at(share):
    return duration * share / 100

lasts = min(dur("20s"), at(8))

faults = [
    fault.partition(cut, at = at(10), duration = lasts),
    fault.partition(cut, at = at(30), duration = lasts, symmetric = False),  # requests arrive, responses do not
    fault.packet_loss(leader, loss = "2%", at = at(50), duration = lasts),
    fault.bandwidth(leader, limit = "1MiB/s", at = at(65), duration = lasts),
    fault.latency(leader, delay = "100ms", jitter = "50ms", at = at(80), duration = lasts),
]
if nodes > 1 and not brokers:
    faults += [
        fault.partition([leader], to = target.follower(events, partition = 0), at = at(20), duration = lasts),
        fault.partition([leader], to = target.follower(events, partition = 0), at = at(40), duration = lasts, symmetric = False),
    ]

scenario(
    "partition",
    produce(events, producers = producers, value = gen.bytes("512B"), acks = "all", idempotent = True),
    consume(events, group = "loadscript-partition", members = consumers),
    stages = [hold(duration, rate, name = "steady")],
    cluster = local(brokers = nodes) if nodes > 1 else None,
    faults = faults,
    thresholds = [
        "produce.unavailable.max < 60s",
        "recovery.time < 30s",
        threshold("produce.latency.p99 < 500ms", outside_faults = True),
    ],
)
