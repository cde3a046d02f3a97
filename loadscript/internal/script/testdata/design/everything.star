"""Every part of the language that the other scripts leave out."""

orders = topic("orders", partitions = 4)
row = gen.template("{{seq}},{{country}},{{ now }}", {"country": gen.pick(["de", "fr"])})
scenario(
    "shapes",
    produce(orders, value = row, key = gen.file("lib/customers.txt"), headers = {"source": "load", "trace": gen.uuid(), "n": 5}),
    produce("lines", value = gen.file("//lib/orders.ndjson")),
    produce("made", value = gen.custom(lambda i: {"id": i, "even": i % 2 == 0}, pool = 4)),
    produce("sized", value = gen.text(sizes.mix({"1KiB": 9, "64KiB": 1}))),
    consume(orders, group = "g", commit = "1s", protocol = "consumer"),
    consume("lines"),
    start = "5s",
    stages = shape.spike("1k/s", "10k/s", hold = "20s") + [wave("2k/s", "1k/s", period = "10s", duration = "25s"), steps("1k/s", "3k/s", step = "1k/s", each = "5s")],
    faults = [
        fault.bandwidth(target.client(consume("lines")), limit = "1MiB/s", at = "peak", duration = "5s"),
        fault.packet_loss(target.coordinator("g"), loss = "1%", at = "peak+5s", duration = "5s"),
        fault.random([fault.kill(target.broker(1), restart_after = "2s"), fault.rebalance("g", join = 1)], every = "30s", seed = 7),
        fault.clock_skew(target.broker(2), skew = "-5s", at = dur("1s"), duration = "1s"),
        fault.disk_full(target.random(), at = "after-1s", duration = "1s"),
    ],
    verify = [committed_offsets()],
    thresholds = [threshold("produce.latency.p99 < 1s", during = "step-2", abort = True)],
)
scenario("closed", produce(orders), executor = clients(50, "1m", think_time = "10ms"))
scenario("fast", produce(orders), executor = full_speed("1m", in_flight = 1000), warmup = "5s")
scenario("count", produce(orders), executor = records("1M"))
scenario("stress", produce(orders, value = gen.bytes(sizes.uniform("100B", "200B"))), stages = shape.stress("1MB/s", "3MB/s", step = "1MB/s", each = "10s"))
scenario("soak", produce(orders), stages = [ramp("10s", "1k/s", name = "up"), hold("1m", "1k/s", name = "steady")])
