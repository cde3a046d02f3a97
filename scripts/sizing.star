"""Hardware sizing: tests this machine at the rates of a small, a medium and a large installation.

Each size has a rate and a resource budget per 10,000 records per second: under one core, under 500 MB of memory, and
under 10 % network overhead. Producers linger up to 20 ms, because requests of one or two records exceed that budget.
The run passes if every size does, and its last line names the largest size that the machine supports. If the broker and
loadscript share a machine, they compete for its cores, so a size that fails here may pass on two machines.
Takes 6 minutes by default, 2 per size, plus the drain; --duration 30s shortens it, --only medium runs one size.
"""

load("//lib/rates.star", "at_least", "per_second")
load("//lib/topics.star", "retention")

duration = param("duration", dur("6m"), help = "length of the run, a third for each size")
small = param("small", "5k/s", help = "records per second of a small installation")
medium = param("medium", "20k/s", help = "records per second of a medium one")
large = param("large", "100k/s", help = "records per second of a large one")
producers = param("producers", 10, help = "number of producers")
consumers = param("consumers", 10, help = "members of the consumer group")
partitions = param("partitions", 12, help = "partitions of the topic")
brokers = param("brokers", "", help = "bootstrap servers, as host:port,…; default: start an embedded broker")

value_bytes = 1024
third = duration / 3
config = retention(dur("0s" if brokers else "15s"))

def budget(rate):
    """The resource budget of a size. The usage of a remote cluster cannot be measured; see its own monitoring."""
    per = per_second(rate)
    if brokers or not per:
        return []
    tens = max(1.0, per / 10000)  # the minimum budget is that of 10,000 records per second
    return [
        "broker.cpu < %g" % tens,
        "broker.memory.rss.max < %dMB" % int(500 * tens),
        "broker.net.in < %dKiB/s" % int((per + 1000 * tens) * value_bytes / 1024),
    ]

for name, rate in [("small", small), ("medium", medium), ("large", large)]:
    events = topic("loadscript-sizing-" + name, partitions = partitions, config = config)
    scenario(
        name,
        produce(events, producers = producers, value = gen.bytes(value_bytes), acks = "all", idempotent = True, linger = "20ms"),
        consume(events, group = "loadscript-sizing-" + name, members = consumers),
        stages = [hold(third, rate, name = name)],
        warmup = third / 5,
        thresholds = at_least(rate) + [
            "produce.latency.p99 < 100ms",
            "errors.rate < 0.1%",
        ] + budget(rate),
    )
