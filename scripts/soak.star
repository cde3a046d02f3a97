"""A soak test: 24 hours at a constant rate, to find leaks and gradual degradation.

Least-squares trends over the whole run limit the growth of latency and of the broker's memory, file descriptors and
goroutines. Every hour a group member leaves and rejoins, a second group is deliberately slow, and an embedded broker is
restarted every six hours. Retention is one hour, so disk usage stays small.
Takes 24 hours by default. --duration 10m gives a first impression; trends of short runs are marked as weak.
"""

load("@std/limits.star", "no_leaks")
load("@std/payloads.star", "order_event")
load("//lib/rates.star", "per_second")

duration = param("duration", dur("24h"), help = "length of the steady part")
rate = param("rate", "5k/s", help = "records per second, all producers together")
producers = param("producers", 8, help = "number of producers")
consumers = param("consumers", 6, help = "members of the consumer group loadscript-ledger")
partitions = param("partitions", 24, help = "partitions of the topic")
brokers = param("brokers", "", help = "bootstrap servers, as host:port,…; default: start an embedded broker")

events = topic("loadscript-soak", partitions = partitions, config = {"retention.ms": "3600000", "segment.ms": "600000"})

faults = [fault.rebalance("loadscript-ledger", leave = 1, rejoin_after = "30s", every = "1h")] if duration > dur("1h") else []
if not brokers and duration > dur("6h"):
    faults.append(fault.restart(target.rolling(), every = "6h"))  # an upgrade; only an embedded broker can be restarted

scenario(
    "soak",
    produce(
        events,
        producers = producers,
        value = order_event(sizes.lognormal(p50 = "600B", p99 = "8KiB", max = "64KiB")),
        key = keys.hot(keys = 1000000, hot = 0.01, share = 0.8),
        compression = "zstd",
        linger = "5ms",
        acks = "all",
        idempotent = True,
    ),
    consume(events, group = "loadscript-ledger", members = consumers, commit = "1s"),
    consume(events, group = "loadscript-audit", members = 2, think_time = "100us", commit = "5s"),  # a deliberately slow consumer
    stages = [hold(duration, rate, name = "steady")],
    arrivals = "poisson",
    warmup = min(dur("10m"), duration / 10),
    faults = faults,
    thresholds = [
        "produce.latency.p99 < 100ms",
        threshold("produce.latency.p99 < 200ms", window = max(dur("1s"), min(dur("1m"), duration / 4)), of_windows = 0.999, outside_faults = True),
        trend("produce.latency.p99", slope = "< 2%/h"),
        trend("generator.memory.rss", slope = "< 1MiB/h"),
        "consume.lag.max{group=loadscript-ledger} < %d" % max(1000, int(30 * (per_second(rate) or 5000))),
        "errors.rate < 0.01%",
    ] + ([] if brokers else no_leaks()),  # a remote cluster's processes cannot be inspected
)
