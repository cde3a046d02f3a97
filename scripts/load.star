"""A constant load defined by flags: loadscript run --topic orders --rate 2k/s --duration 30s --size 1KiB

Takes 30 seconds by default. loadscript runs this script if no other is named.
"""

name = param("topic", "loadscript-load", help = "topic to produce to; if missing, it is created and deleted afterwards")
rate = param("rate", "1k/s", help = "records, or bytes, per second")
duration = param("duration", "30s", help = "length of the run")
size = param("size", "1KiB", help = "size of each value")
partitions = param("partitions", 0, help = "partitions of a newly created topic; 0: the broker's default")
producers = param("producers", 1, help = "number of producers")
group = param("group", "", help = "also consume the topic with this group")

events = topic(name, partitions = partitions) if partitions else topic(name)
flows = [produce(events, producers = producers, value = gen.bytes(size))]
if group:
    flows.append(consume(events, group = group))

scenario("load", rate = rate, duration = duration, *flows)
