"""Exactly-once processing: a transactional loop turns orders into invoices, like Kafka Streams.

Some transactions are aborted, instances leave and rejoin, and with --kill a broker crashes. Every order must still
yield exactly one invoice, in order. Shows the processing latency and what a consumer of the invoices sees.
Takes 2 minutes by default; --duration 20s shortens it.
"""

duration = param("duration", dur("2m"), help = "length of the run")
rate = param("rate", "1k/s", help = "records per second, all producers together")
producers = param("producers", 4, help = "number of producers")
instances = param("instances", 4, help = "application instances, 2 or more")
partitions = param("partitions", 12, help = "partitions of both topics")
commit = param("commit", "100ms", help = "length of a transaction: Kafka Streams' commit.interval.ms")
kill = param("kill", False, help = "kill a leader halfway through; needs a cluster that the run starts, such as --nodes 3")
brokers = param("brokers", "", help = "bootstrap servers, as host:port,…; default: start an embedded broker")

if instances < 2:
    fail("with %d instances, none can leave: use --instances 2 or more" % instances)

orders = topic("loadscript-orders", partitions = partitions)

faults = [fault.rebalance("loadscript-billing", leave = 1, rejoin_after = duration / 10, at = duration / 5)]
if kill:
    faults.append(fault.kill(target.leader(orders, partition = 0), at = duration / 2, restart_after = duration / 10))

scenario(
    "exactly-once",
    produce(orders, producers = producers, value = gen.bytes("1KiB"), key = keys.uniform(100000)),
    process(orders, to = "loadscript-invoices", group = "loadscript-billing", members = instances, commit = commit, transaction = txn(1000, abort = 0.02)),
    consume("loadscript-invoices", group = "loadscript-mail", isolation = "read_committed"),
    stages = [hold(duration, rate, name = "steady")],
    warmup = min(dur("10s"), duration / 10),
    faults = faults,
    thresholds = [
        "process.latency.p99 < 10s",
        "errors.rate < 0.1%",
    ],
)
