"""Repeatedly kills the leader of partition 0. No acknowledged record may be lost, duplicated or reordered."""

kills = param("kills", 50, help = "number of faults")
every = param("every", dur("1.8s"), help = "interval between faults")
rate = param("rate", "500/s", help = "records per second")

orders = topic("kills", partitions = 6, replication = 3, min_insync = 2)

scenario(
    "kills",
    produce(orders, producers = 3, value = gen.bytes("200B"), acks = "all", idempotent = True),
    consume(orders, group = "kills", members = 2),
    cluster = local(brokers = 3),
    stages = [hold(every * (kills + 1), rate, name = "steady")],
    faults = [fault.kill(target.leader(orders, partition = 0), at = every, every = every, restart_after = every / 6)],
    verify = [no_loss(), no_duplicates(), in_order(), no_corruption()],
    thresholds = ["errors.rate <= 0%"],
)
