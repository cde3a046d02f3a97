"""The fixed-rate load that bench/peers runs against each Kafka-compatible broker."""

duration = param("duration", dur("10s"), help = "length of the run")
rate = param("rate", "2k/s", help = "total records per second")
brokers = param("brokers", "", help = "bootstrap host:port,… of the cluster; if empty, the run starts its own broker")

orders = topic("orders", partitions = 10)

scenario(
    "peer",
    produce(orders, producers = 2, value = gen.bytes("1KiB"), acks = "all"),
    consume(orders, group = "readers", members = 2),
    rate = rate,
    duration = duration,
)
