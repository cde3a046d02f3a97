"""Disk faults: corrupts and rolls back brokers' disks. While one intact copy of a record exists, it may not be lost.

First a leader returns from an old snapshot of its disk. Then one bit flips in each of a leader's partitions, and in its
metadata log. At last all brokers crash at once, and one of them returns from an old snapshot. Afterwards the run reads
every acknowledged record back, and compares it with what was sent.
Starts three StreamBus brokers.
Takes 2 minutes by default; --duration 40s shortens it.
"""

duration = param("duration", dur("2m"), help = "length of the run; the faults are spread over it")
rate = param("rate", "1k/s", help = "records per second, all producers together")
producers = param("producers", 4, help = "number of producers")
consumers = param("consumers", 3, help = "members of the consumer group")
brokers = param("brokers", "", help = "not supported: this script can damage only brokers that the run starts")

orders = topic("loadscript-disks", partitions = 6, replication = 3, min_insync = 2)
leader = target.leader(orders, partition = 0)

def at(share):
    return duration * share / 100

scenario(
    "disk_faults",
    produce(orders, producers = producers, value = gen.bytes("512B"), acks = "all", idempotent = True),
    consume(orders, group = "loadscript-disks", members = consumers),
    cluster = local(brokers = 3),
    stages = [hold(duration, rate, name = "steady")],
    faults = [
        fault.rollback_disk(leader, at = at(5), duration = at(10)),
        fault.corrupt_disk(leader, metadata = True, at = at(35)),
        # The rollback ends while all brokers are down, so the stale one takes part in the next election.
        fault.rollback_disk(leader, at = at(60), duration = at(13)),
        fault.kill(target.brokers(), at = at(70), restart_after = at(6)),
    ],
    verify = [no_loss(), no_duplicates(), in_order(), no_corruption()],
    thresholds = ["produce.unavailable.max < 60s"],
)
