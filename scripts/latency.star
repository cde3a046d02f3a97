"""Latency at moderate load, checked against typical latency targets.

Records arrive as from independent users (Poisson arrivals), at a rate well below the cluster's capacity. Latency is
measured from the intended send time, so a broker pause affects every record that was due during it.
Takes 5 minutes by default. --duration 30s shortens it, but p99.9 is then unreliable below 1,000/s.
"""

duration = param("duration", dur("5m"), help = "length of the run")
rate = param("rate", "1k/s", help = "records per second, all producers together")
producers = param("producers", 4, help = "number of producers")
consumers = param("consumers", 4, help = "members of the consumer group")
partitions = param("partitions", 6, help = "partitions of the topic")
size = param("size", "1KiB", help = "size of each value")
brokers = param("brokers", "", help = "bootstrap servers, as host:port,…; default: start an embedded broker")

events = topic("loadscript-latency", partitions = partitions)

scenario(
    "latency",
    produce(events, producers = producers, value = gen.bytes(size), acks = "all", idempotent = True),
    consume(events, group = "loadscript-latency", members = consumers),
    stages = [hold(duration, rate, name = "steady")],
    arrivals = "poisson",
    warmup = min(dur("30s"), duration / 10),
    thresholds = [
        "produce.latency.p50 < 5ms",
        "produce.latency.p95 < 20ms",
        "produce.latency.p99 < 50ms",
        "produce.latency.p99.9 < 100ms",
        "errors.rate < 0.1%",
    ],
)
