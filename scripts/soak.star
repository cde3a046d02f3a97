"""A soak test: a long run at a constant rate, to find leaks and gradual degradation.

Trends limit the growth of latency and of the broker's memory, file descriptors and goroutines, in the steady state of each
process lifetime. Every hour a group member leaves and rejoins, a second group is deliberately slow, and an embedded broker
is restarted every six hours. A short retention keeps the disk usage small.
Takes 24 hours by default. --duration 10m gives a first impression; trends of runs below an hour are only warnings.
"""

load("@std/limits.star", "no_leaks")
load("@std/payloads.star", "order_event")
load("//lib/rates.star", "per_second")
load("//lib/targets.star", "LATENCY_TARGETS")
load("//lib/topics.star", "retention")

duration = param("duration", dur("24h"), help = "length of the steady part")
rate = param("rate", "5k/s", help = "records per second, all producers together")
producers = param("producers", 8, help = "number of producers")
consumers = param("consumers", 6, help = "members of the consumer group loadscript-ledger")
partitions = param("partitions", 24, help = "partitions of the topic")
every = param("every", dur("1h"), help = "time between two departures of a member; the broker restarts at six times this interval")
brokers = param("brokers", "", help = "bootstrap servers, as host:port,…; default: start an embedded broker")

# The number of segments, and with it the broker's descriptors, levels off only once retention deletes as many as are rolled.
# That must happen before the steady state, which is the second half of the run or of a broker's lifetime.
keep = min(dur("1h"), max(dur("10m"), duration / 24)) if brokers else dur("5m")
events = topic("loadscript-soak", partitions = partitions, config = retention(keep))

# A member leaves halfway between two possible restarts. A broker that is down cannot receive its LeaveGroup request, and the
# whole group would then wait for the session timeout.
faults = []
if duration > every:
    faults.append(fault.rebalance("loadscript-ledger", leave = 1, rejoin_after = min(dur("30s"), every / 4), at = every / 2, every = every))
if not brokers and duration > 6 * every:
    faults.append(fault.restart(target.rolling(), every = 6 * every))  # an upgrade; only an embedded broker can be restarted

# A client that moves a connection to another broker adds a few descriptors and goroutines there, once. A run of an hour or
# two must not extrapolate that step.
connections = "%d/h" % int(60 / min(max(duration / dur("1h"), 1), 6))

# A slope per hour needs an hour, and brokers that run for a good part of it. A shorter run is a trial of everything else.
trial = duration < dur("1h") or 6 * every < dur("20m")
leaks = no_leaks(optional = trial) if duration >= dur("6h") else no_leaks(descriptors = connections, goroutines = connections, optional = trial)

scenario(
    "soak",
    produce(
        events,
        producers = producers,
        value = order_event(sizes.lognormal(p50 = "600B", p99 = "8KiB", max = "64KiB")),
        key = keys.hot(keys = 1000000, hot = 0.01, share = 0.8),
        compression = "zstd",
        linger = "5ms",
        acks = "all",
        idempotent = True,
    ),
    consume(events, group = "loadscript-ledger", members = consumers, commit = "1s"),
    consume(events, group = "loadscript-audit", members = 2, think_time = "100us", commit = "5s"),  # a deliberately slow consumer
    stages = [hold(duration, rate, name = "steady")],
    arrivals = "poisson",
    warmup = min(dur("10m"), duration / 10),
    faults = faults,
    thresholds = [
        "produce.latency.p99 < 100ms",
        threshold("produce.latency.p99 < 200ms", window = max(dur("1s"), min(dur("1m"), duration / 4)), of_windows = 0.999, outside_faults = True),
        trend("produce.latency.p99", slope = "< 2%/h", optional = trial),
        "consume.lag.max{group=loadscript-ledger} < %d" % max(1000, int(30 * (per_second(rate) or 5000))),
        "errors.rate < 0.01%",
    ] + ([] if brokers else leaks),  # a remote cluster's processes cannot be inspected
    targets = LATENCY_TARGETS,
)
