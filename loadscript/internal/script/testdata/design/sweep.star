"""What acks and linger cost, as the highest rate that keeps its promise."""

for acks in ["1", "all"]:
    for linger in ["0ms", "5ms"]:
        scenario(
            "cap-acks=%s-linger=%s" % (acks, linger),
            produce("cap", value = gen.bytes("1KiB", compressible = 0.5), acks = acks, linger = linger),
            consume("cap", group = "g"),
            executor = find_max_rate("produce.latency.p99 < 20ms", start = "10k/s", hold = "30s", tolerance = "5%"),
        )
