"""An A/B comparison of two producer configurations, interleaved so that machine drift affects both.

A sends immediately without compression; B lingers for larger batches and compresses them. Each round is a scenario with
the same rate and the same kind of records. The report lists them in order: a-1, b-1, a-2 and so on. With 4
rounds, a difference is significant only if one side's worst round beats the other's best. To compare two broker
binaries, use `loadscript run --ab`.
Takes 4 minutes by default: 2 configurations, 4 rounds, 30 s each; --duration 40s shortens the rounds.
"""

load("@std/payloads.star", "order_event")
load("//lib/rates.star", "at_least")

duration = param("duration", dur("4m"), help = "length of the whole run, shared evenly by all rounds")
rounds = param("rounds", 4, help = "rounds of each side")
rate = param("rate", "5k/s", help = "records per second, all producers together")
producers = param("producers", 4, help = "number of producers")
consumers = param("consumers", 4, help = "members of the consumer group")
partitions = param("partitions", 6, help = "partitions of the topic")
a_linger = param("a_linger", dur("0s"), help = "A: how long a producer waits for more records")
a_compression = param("a_compression", "none", help = "A: none, gzip, snappy, lz4 or zstd")
a_acks = param("a_acks", "all", help = "A: all, 1 or 0")
b_linger = param("b_linger", dur("5ms"), help = "B: how long a producer waits for more records")
b_compression = param("b_compression", "lz4", help = "B: none, gzip, snappy, lz4 or zstd")
b_acks = param("b_acks", "all", help = "B: all, 1 or 0")
brokers = param("brokers", "", help = "bootstrap servers, as host:port,…; default: start an embedded broker")

if rounds < 1:
    fail("--rounds must be at least 1")

each = duration / (2 * rounds)

for n in range(1, rounds + 1):
    for side, linger, compression, acks in [("a", a_linger, a_compression, a_acks), ("b", b_linger, b_compression, b_acks)]:
        events = topic("loadscript-compare", partitions = partitions)
        scenario(
            "%s-%d" % (side, n),
            produce(events, producers = producers, value = order_event(), compression = compression, linger = linger, acks = acks),
            consume(events, group = "loadscript-compare", members = consumers),
            stages = [hold(each, rate, name = side)],
            warmup = each / 5,
            thresholds = at_least(rate) + ["errors.rate < 0.1%"],
        )
