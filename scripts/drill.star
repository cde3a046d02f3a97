"""A rolling restart or an upgrade of your own cluster under load: how long do writes pause, and is any record lost?

  loadscript run drill.star --command-config client.properties --hook restart='kubectl delete pod "kafka-$BROKER_ID"'
  loadscript run drill.star --command-config client.properties --while ./upgrade.sh

With --hook, loadscript restarts each broker in turn. With --while, your command does, and the run lasts until every broker
has restarted. With neither, the run watches for --duration, such as during a provider's maintenance. It fails if it sees
no incident, because it has then shown nothing.
Takes 20 seconds, or as long as the restarts take.
"""

duration = param("duration", dur("20s"), help = "minimum length of the run")
rate = param("rate", "1k/s", help = "records per second, all producers together")
size = param("size", "512B", help = "size of each value")
producers = param("producers", 2, help = "number of producers")
consumers = param("consumers", 2, help = "members of the consumer group")
partitions = param("partitions", 12, help = "partitions of the topic; with fewer than brokers, some brokers lead none")
replication = param("replication", 0, help = "replicas of each partition; 0: three, or as many as there are brokers")
max_pause = param("max_pause", "15s", help = "longest time for which a partition may acknowledge nothing")
max_recovery = param("max_recovery", "1m", help = "longest time after an incident until rate, latency and lag are back to normal")

name = "loadscript-drill"
orders = topic(name, partitions = partitions, replication = replication) if replication else topic(name, partitions = partitions)

scenario(
    "drill",
    produce(orders, producers = producers, value = gen.bytes(size), acks = "all", idempotent = True),
    consume(orders, group = name, members = consumers),
    stages = [hold(duration, rate, name = "steady")],
    verify = [no_loss(), no_duplicates(), in_order(), no_corruption()],
    thresholds = [
        "errors.rate <= 0%",
        "produce.unavailable.max < %s" % max_pause,
        "recovery.time < %s" % max_recovery,
    ],
)
