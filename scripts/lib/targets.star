"""The performance targets for end-to-end latency.

The scenarios report them as met or missed. They are not thresholds, because the same scenarios also run across regions.
"""

load("@std/limits.star", "latency")

LATENCY_TARGETS = latency(p50 = "5ms", p95 = "20ms", p99 = "50ms", p999 = "100ms", metric = "e2e.latency")
