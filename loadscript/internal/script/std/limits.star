"""Common sets of thresholds. Each function returns a list for scenario(thresholds = …)."""

def latency(p50 = None, p95 = None, p99 = None, p999 = None, metric = "produce.latency", during = None):
    """Thresholds on latency percentiles; omitted percentiles are not checked."""
    limits = []
    for stat, limit in [("p50", p50), ("p95", p95), ("p99", p99), ("p99.9", p999)]:
        if limit:
            limits.append(threshold("%s.%s < %s" % (metric, stat, limit), during = during))
    return limits

def complete(rate):
    """No dropped records, under 0.1% errors, and at least this rate. Pass slightly less than the offered rate."""
    return ["dropped <= 0", "errors.rate < 0.1%", "produce.rate >= %s" % rate]

def no_leaks(memory = "1MiB/h", descriptors = "1/h", goroutines = "10/h", optional = False):
    """Trends that limit the growth of a broker's memory, file descriptors and goroutines."""
    return [
        trend("broker.memory.rss", slope = "< " + memory, optional = optional),
        trend("broker.fds", slope = "< " + descriptors, optional = optional),
        trend("broker.goroutines", slope = "< " + goroutines, optional = optional),
    ]

def survives(unavailable = "10s", recovery = "30s", group = None, lag = "100k"):
    """Thresholds for a run with faults: unavailability, recovery time and, optionally, a group's lag."""
    limits = ["produce.unavailable.max < " + unavailable, "recovery.time < " + recovery]
    if group:
        limits.append("consume.lag.max{group=%s} < %s" % (group, lag))
    return limits
