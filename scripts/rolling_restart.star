"""A rolling restart under load, as in an upgrade: clients should see only a brief pause.

Each broker in sequence gets SIGTERM, transfers its leaderships, and restarts with the same data. Shows how long records
wait each time, that none is lost, duplicated or reordered, and that no request fails permanently.
Starts three StreamBus brokers, or Apache Kafka with `--cluster kafka:3`.
Takes 2 minutes by default; --duration 30s shortens it.
"""

duration = param("duration", dur("2m"), help = "length of the run; the restarts are spread over it")
rate = param("rate", "2k/s", help = "records per second, all producers together")
producers = param("producers", 4, help = "number of producers")
consumers = param("consumers", 3, help = "members of the consumer group")
partitions = param("partitions", 12, help = "partitions of the topic")
nodes = param("nodes", 3, help = "number of brokers to start")
brokers = param("brokers", "", help = "host:port of your own cluster, whose --nodes brokers a --hook restarts; see also drill.star")

replicas = min(nodes, 3)
orders = topic("loadscript-rolling", partitions = partitions, replication = replicas, min_insync = max(1, replicas - 1))

scenario(
    "rolling_restart",
    produce(orders, producers = producers, value = gen.bytes("512B"), acks = "all", idempotent = True),
    consume(orders, group = "loadscript-rolling", members = consumers),
    cluster = local(brokers = nodes),
    stages = [hold(duration, rate, name = "steady")],
    faults = [fault.restart(target.rolling(), at = duration / 10, every = duration * 9 / 10 / nodes)],
    verify = [no_loss(), no_duplicates(), in_order(), no_corruption()],
    thresholds = [
        "errors.rate <= 0%",
        "produce.unavailable.max < 10s",
        threshold("produce.latency.p99 < 500ms", outside_faults = True),
    ],
)
