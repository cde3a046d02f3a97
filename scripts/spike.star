"""A spike: a short burst at many times the baseline rate, then back to normal.

Shows how a sudden peak affects latency and whether the broker recovers; the stage "after" has its own thresholds.
Producers are idempotent and use acks=all, so no record may be lost, duplicated or reordered.
Takes 5 minutes by default, with ten times the load for half a minute, plus the drain; --duration 1m shortens it.
"""

load("//lib/rates.star", "scaled")
load("//lib/targets.star", "LATENCY_TARGETS")

duration = param("duration", dur("5m"), help = "length of the whole run")
rate = param("rate", "1k/s", help = "baseline rate: records per second, all producers together")
spike_rate = param("spike_rate", scaled(rate, 10), help = "rate during the spike; ten times --rate unless set")
spike_duration = param("spike_duration", dur("30s") if duration >= dur("36s") else duration / 4, help = "length of the spike, without its two ramps of up to 2s")
producers = param("producers", 4, help = "number of producers")
consumers = param("consumers", 4, help = "members of the consumer group")
partitions = param("partitions", 12, help = "partitions of the topic")
brokers = param("brokers", "", help = "bootstrap servers, as host:port,…; default: start an embedded broker")

if duration - spike_duration < dur("1s"):
    fail("a spike of %s does not fit into %s: use --duration %s or more" % (spike_duration, duration, spike_duration + dur("1s")))
ramp_time = min(dur("2s"), (duration - spike_duration) / 3)
around = duration - spike_duration - 2 * ramp_time  # baseline time before and after
before = min(dur("30s"), around / 2)

orders = topic("loadscript-orders", partitions = partitions)

scenario(
    "spike",
    produce(orders, producers = producers, value = gen.bytes("1KiB"), key = keys.zipf(100000), acks = "all", idempotent = True),
    consume(orders, group = "loadscript-billing", members = consumers),
    stages = [
        hold(before, rate, name = "before"),
        ramp(ramp_time, spike_rate, name = "up"),
        hold(spike_duration, spike_rate, name = "spike"),
        ramp(ramp_time, rate, name = "down"),
        hold(around - before, rate, name = "after"),
    ],
    warmup = min(dur("5s"), before / 2),
    thresholds = [
        "produce.latency.p99 < 500ms",
        threshold("produce.latency.p99 < 250ms", during = "after"),
        "e2e.latency.p99 < 2s",
        "errors.rate < 0.1%",
    ],
    targets = LATENCY_TARGETS,
)
