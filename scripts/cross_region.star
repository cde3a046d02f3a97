"""The same load at three network distances: local, within a data centre, and between regions.

loadscript's proxy between clients and brokers adds the latency, so neither root nor a second machine is needed. It adds
2 ms per round trip in the stage "datacentre" and 50 to 100 ms in the stage "region". Shows that distance raises latency
but need not reduce throughput if the client keeps enough records in flight.
Takes 6 minutes by default; --duration 30s shortens it.
"""

load("//lib/rates.star", "at_least")

duration = param("duration", dur("6m"), help = "length of the run, a third for each distance")
rate = param("rate", "1k/s", help = "records per second, all producers together")
producers = param("producers", 4, help = "number of producers")
consumers = param("consumers", 4, help = "members of the consumer group")
partitions = param("partitions", 6, help = "partitions of the topic")
brokers = param("brokers", "", help = "bootstrap servers, as host:port,…; default: start an embedded broker")

events = topic("loadscript-regions", partitions = partitions)
clients = [target.client("produce:loadscript-regions"), target.client("consume:loadscript-regions:loadscript-regions")]
third = duration / 3
settle = min(dur("2s"), third / 10)  # pause between two latency settings

scenario(
    "cross-region",
    produce(events, producers = producers, value = gen.bytes("1KiB"), acks = "all", idempotent = True),
    consume(events, group = "loadscript-regions", members = consumers),
    stages = [hold(third, rate, name = "local"), hold(third, rate, name = "datacentre"), hold(third, rate, name = "region")],
    arrivals = "poisson",
    warmup = min(dur("10s"), third / 5),
    faults = [
        fault.latency(clients, delay = "1ms", at = "datacentre", duration = third - settle),
        fault.latency(clients, delay = "37500us", jitter = "12500us", at = "region", duration = third - settle),
    ],
    thresholds = [
        threshold("produce.service_time.p50 < 1ms", during = "local"),
        threshold("produce.service_time.p50 < 5ms", during = "datacentre"),
        threshold("produce.service_time.p50 > 50ms", during = "region"),
        threshold("produce.service_time.p50 < 100ms", during = "region"),
        "errors.rate < 0.1%",
    ] + [threshold(t, during = "region") for t in at_least(rate)],
)
