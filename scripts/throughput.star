"""Sustained throughput: a constant load.

Shows whether a rate that looks fine for a minute is sustainable. In every minute, the acknowledged rate must stay
within 1 % of the offered rate, and the consumers must keep up.
Takes 30 minutes by default, plus the drain; --duration 1m shortens it.
"""

load("//lib/rates.star", "at_least")
load("//lib/targets.star", "LATENCY_TARGETS")
load("//lib/topics.star", "retention")

duration = param("duration", dur("30m"), help = "length of the run")
rate = param("rate", "10k/s", help = "records per second, all producers together")
producers = param("producers", 10, help = "number of producers")
consumers = param("consumers", 10, help = "members of the consumer group")
partitions = param("partitions", 12, help = "partitions of the topic")
size = param("size", "1KiB", help = "size of each value")
brokers = param("brokers", "", help = "bootstrap servers, as host:port,…; default: start an embedded broker")

events = topic("loadscript-throughput", partitions = partitions, config = retention(dur("0s" if brokers else "3m")))

scenario(
    "throughput",
    produce(events, producers = producers, value = gen.bytes(size), acks = "all", idempotent = True),
    consume(events, group = "loadscript-throughput", members = consumers),
    stages = [hold(duration, rate, name = "sustained")],
    warmup = min(dur("30s"), duration / 10),
    thresholds = at_least(rate) + [
        threshold(t, window = "1m")
        for t in (at_least(rate) if duration >= dur("5m") else [])
    ] + [
        "produce.latency.p99 < 500ms",
        "errors.rate < 0.1%",
    ],
    targets = LATENCY_TARGETS,
)
