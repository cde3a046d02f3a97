"""Twenty-four hours at a steady rate: looks for leaks, drift and slow decay."""

load("//lib/payloads.star", "order_event")

rate = param("rate", "5k/s", help = "records per second, all producers together")
hours = param("hours", 24, help = "length of the steady part")

events = topic("events", partitions = 24, replication = 3, config = {"retention.ms": "3600000"})

scenario(
    "soak",
    produce(
        events,
        producers = 8,
        value = order_event(sizes.lognormal(p50 = "600B", p99 = "8KiB")),
        key = keys.hot(keys = 1000000, hot = 0.01, share = 0.8),
        compression = "zstd",
        acks = "all",
        idempotent = True,
    ),
    consume(events, group = "ledger", members = 6, think_time = "200us", commit = "1s"),
    consume(events, group = "audit", members = 2, rate = "1k/s"),  # a slow reader on purpose
    warmup = steady("produce.rate", within = "2%", over = "60s", timeout = "10m"),
    stages = [hold("%dh" % hours, rate, name = "steady")],
    arrivals = "poisson",
    faults = [
        fault.rebalance("ledger", leave = 1, rejoin_after = "30s", every = "1h"),
        fault.restart(target.rolling(), every = "6h"),
    ],
    thresholds = [
        "produce.latency.p99 < 20ms",
        "e2e.latency.p99 < 100ms",
        threshold("produce.latency.p99 < 40ms", window = "1m", of_windows = 0.999),
        trend("broker.memory.rss", slope = "< 1MiB/h"),
        trend("produce.latency.p99", slope = "< 2%/h"),
        "consume.lag.max{group=ledger} < 50k",
    ],
)
