"""A slow disk and a lost broker, without an operator: latency recovers, and the cluster survives a second loss.

First one disk of five takes 200 ms longer per write, until the controller demotes its broker. Then that broker dies for
good, and the autopilot replaces its replicas. At last another broker dies, which would stop the writes to every partition
that the two had shared. The run verifies every record.
Starts five StreamBus brokers, and shortens autopilot.delay.ms from 15 minutes to a twentieth of the run.
Takes 3 minutes by default. The demotion needs about 20 s, so a much shorter run misses its threshold.
"""

duration = param("duration", dur("3m"), help = "length of the run; the faults are spread over it")
rate = param("rate", "500/s", help = "records per second, all producers together")
producers = param("producers", 4, help = "number of producers")
consumers = param("consumers", 3, help = "members of the consumer group")
brokers = param("brokers", "", help = "not supported: this script can slow down and kill only brokers that the run starts")

orders = topic("loadscript-autopilot", partitions = 20, replication = 3, min_insync = 2)

def share(percent):
    return duration * percent / 100

scenario(
    "autopilot",
    produce(orders, producers = producers, value = gen.bytes("512B"), acks = "all", idempotent = True),
    consume(orders, group = "loadscript-autopilot", members = consumers),
    cluster = local(brokers = 5, autopilot_delay = share(5)),
    stages = [
        hold(share(10), rate, name = "healthy"),
        hold(share(20), rate, name = "slow_disk"),
        hold(share(15), rate, name = "demoted"),
        hold(share(35), rate, name = "one_lost"),
        hold(share(20), rate, name = "two_lost"),
    ],
    faults = [
        fault.slow_disk(target.broker(4), delay = "200ms", at = share(10), duration = share(35)),
        fault.kill(target.broker(4), at = share(50)),
        fault.kill(target.broker(5), at = share(80)),
    ],
    verify = [no_loss(), no_duplicates(), in_order(), no_corruption()],
    thresholds = [
        threshold("produce.latency.p50 < 100ms", during = "demoted"),
        # Without the replacements, some partitions would reject writes for the whole last stage.
        "produce.unavailable.max < 15s",
        "errors.rate <= 0%",
    ],
)
