"""Seeded random faults on three brokers. No acknowledged record may be lost, duplicated or reordered."""

faults = param("faults", 10, help = "number of faults")
draw = param("draw", 1, help = "seed for choosing the faults")
every = param("every", dur("6s"), help = "interval between faults")
rate = param("rate", "300/s", help = "records per second")

orders = topic("chaos", partitions = 6, replication = 3, min_insync = 2, config = {"segment.bytes": "1048576"})
leader = target.leader(orders, partition = 0)
follower = target.follower(orders, partition = 0)
lasts = every / 2

scenario(
    "chaos",
    produce(orders, producers = 3, value = gen.bytes("2KiB"), acks = "all", idempotent = True),
    consume(orders, group = "chaos", members = 2),
    cluster = local(brokers = 3),
    stages = [hold(every * (faults + 1), rate, name = "steady")],
    faults = [fault.random(
        [
            fault.kill(target.brokers(), restart_after = "1s"),  # like a power failure
            fault.kill(target.controller(), restart_after = lasts),
            fault.kill([leader, follower], restart_after = lasts),
            fault.pause(leader, duration = lasts),
            fault.pause(target.random(), duration = lasts),
            fault.partition([leader], duration = lasts),
            fault.partition([leader], duration = lasts, symmetric = False),
            fault.partition([target.controller()], duration = lasts),
            fault.partition([leader], to = follower, duration = lasts),
            fault.partition([follower], to = leader, duration = lasts, symmetric = False),
            fault.latency(target.random(), delay = "100ms", jitter = "50ms", duration = lasts),
            fault.packet_loss(target.brokers(), loss = "5%", duration = lasts),
            fault.slow_disk(leader, delay = "300ms", duration = lasts),
            fault.slow_disk(follower, delay = "300ms", duration = lasts),
            fault.disk_full(leader, duration = lasts),
            fault.restart(target.random()),
        ],
        every = every,
        seed = draw,
    )],
    verify = [no_loss(), no_duplicates(), in_order(), no_corruption()],
    thresholds = ["errors.rate <= 0%"],
)
