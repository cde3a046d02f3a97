"""Consumer group rebalances: members leave, rejoin and join under load.

Shows how long a rebalance stalls the group, how much lag builds up, and that its committed offsets are correct: never
beyond the delivered records and never before an earlier commit. A second group does the same with the KIP-848 protocol,
for comparison; --second-protocol classic gives both the same protocol.
Takes 5 minutes by default; --duration 30s shortens it.
"""

load("//lib/rates.star", "per_second")

duration = param("duration", dur("5m"), help = "length of the run; the changes are spread over it")
rate = param("rate", "2k/s", help = "records per second, all producers together")
producers = param("producers", 4, help = "number of producers")
consumers = param("consumers", 6, help = "members of each group at the start, 2 or more")
partitions = param("partitions", 12, help = "partitions of the topic")
second_protocol = param("second_protocol", "consumer", help = "protocol of the second group: consumer or classic")
brokers = param("brokers", "", help = "bootstrap servers, as host:port,…; default: start an embedded broker")

if consumers < 2:
    fail("a group of %d has no member to spare: use --consumers 2 or more" % consumers)

events = topic("loadscript-group", partitions = partitions)

def at(share):
    return duration * share / 100

def changes(group):
    return [
        fault.rebalance(group, leave = 1, rejoin_after = at(10), at = at(15)),
        fault.rebalance(group, join = 2, rejoin_after = at(10), at = at(40)),
        fault.rebalance(group, leave = consumers // 2, rejoin_after = at(15), at = at(65)),
    ]

scenario(
    "consumer-group",
    produce(events, producers = producers, value = gen.bytes("1KiB"), key = keys.uniform(100000), acks = "all", idempotent = True),
    consume(events, group = "loadscript-classic", members = consumers, commit = "1s"),
    consume(events, group = "loadscript-second", members = consumers, commit = "1s", protocol = second_protocol),
    stages = [hold(duration, rate, name = "steady")],
    warmup = min(dur("10s"), duration / 10),
    faults = changes("loadscript-classic") + changes("loadscript-second"),
    verify = [no_loss(), no_duplicates(), in_order(), no_corruption(), committed_offsets()],
    thresholds = [
        "rebalance.duration.max < 15s",
        "consume.lag.max < %d" % max(1000, int(30 * (per_second(rate) or 2000))),
        "errors.rate < 0.1%",
    ],
)
