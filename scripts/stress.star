"""A stress test: the cluster's rated peak load, then baseline load.

Shows how latency grows at the limit, whether records are dropped or rejected, and whether the cluster recovers. The
stage "after", at a tenth of the rate, has its own thresholds.
Takes 11 minutes by default, plus the drain; --duration 1m holds the peak for one minute.
"""

load("//lib/rates.star", "at_least", "scaled")
load("//lib/targets.star", "LATENCY_TARGETS")
load("//lib/topics.star", "retention")

duration = param("duration", dur("10m"), help = "length of the peak; the ramp before it and the baseline after it add a tenth")
rate = param("rate", "50k/s", help = "records per second at the peak, all producers together")
usual = param("usual", scaled(rate, 0.1), help = "records per second after the peak; a tenth of --rate unless set")
producers = param("producers", 20, help = "number of producers")
consumers = param("consumers", 20, help = "members of the consumer group")
partitions = param("partitions", 24, help = "partitions of the topic")
size = param("size", "1KiB", help = "size of each value")
brokers = param("brokers", "", help = "bootstrap servers, as host:port,…; default: start an embedded broker")

events = topic("loadscript-stress", partitions = partitions, config = retention(dur("0s" if brokers else "30s")))
around = max(dur("1s"), min(dur("30s"), duration / 20))

scenario(
    "stress",
    produce(events, producers = producers, value = gen.bytes(size, compressible = 0.5), acks = "all", idempotent = True, linger = "5ms"),
    consume(events, group = "loadscript-stress", members = consumers),
    stages = [
        ramp(around, rate, name = "up"),
        hold(duration, rate, name = "peak"),
        hold(around, usual, name = "after"),
    ],
    thresholds = [threshold(t, during = "peak") for t in at_least(rate)] + [
        threshold("produce.latency.p99 < 1s", during = "peak"),
        threshold("produce.latency.p50 < 100ms", during = "after"),
        "errors.rate < 0.1%",
    ],
    targets = LATENCY_TARGETS,
)
