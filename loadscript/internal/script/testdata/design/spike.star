"""A sudden crowd."""

orders = topic("orders", partitions = 12, replication = 3)

scenario(
    "spike",
    produce(orders, value = gen.bytes("1KiB"), key = keys.zipf(100000), acks = "all"),
    consume(orders, group = "billing", members = 4),
    stages = [hold("30s", "2k/s"), ramp("2s", "20k/s"), hold("20s", "20k/s"), ramp("2s", "2k/s"), hold("60s", "2k/s")],
    faults = [fault.pause(target.random(), at = "hold-3+5s", duration = "2s")],
    thresholds = ["produce.latency.p99 < 50ms", "recovery.time < 15s", "errors.rate < 0.1%"],
)
