"""A constant load defined by flags: loadscript run --topic orders --rate 2k/s --duration 30s --size 1KiB

Takes 30 seconds by default. loadscript runs this script if no other is named.
"""

name = param("topic", "loadscript-load", help = "topic to produce to; if missing, it is created and deleted afterwards")
rate = param("rate", "1k/s", help = "records, or bytes, per second")
duration = param("duration", "30s", help = "length of the run")
count = param("records", 0, help = "send this many records at the rate, instead of running for a duration")
size = param("size", "1KiB", help = "size of each value")
schema = param("schema", "", help = "generate the values from this Avro, Protobuf or JSON Schema file")
subject = param("subject", "", help = "generate the values from this subject of --schema-registry; default: TOPIC-value, if it exists")
key_subject = param("key_subject", "", help = "likewise for the keys; default: TOPIC-key, if it exists and no flag chooses the values")
message = param("message", "", help = "Protobuf message of the values; default: the schema's first")
partitions = param("partitions", 0, help = "partitions of a newly created topic; 0: the broker's default")
producers = param("producers", 1, help = "number of producers")
acks = param("acks", "all", help = "acknowledgements required: all, 1 or 0; with all, the producers are idempotent")
compression = param("compression", "none", help = "none, gzip, snappy, lz4 or zstd")
linger = param("linger", "0s", help = "how long a producer waits to fill a batch")
batch = param("batch", "1MiB", help = "maximum batch size")
group = param("group", "", help = "also consume the topic with this group")

if message and not (schema or subject):
    fail("--message needs --schema or --subject")

value = gen.schema(schema or None, subject = subject or None, message = message or None) if schema or subject else gen.bytes(size)
key = gen.schema(subject = key_subject) if key_subject else None
events = topic(name, partitions = partitions) if partitions else topic(name)
flows = [produce(events, producers = producers, value = value, key = key, acks = acks, compression = compression, linger = linger, batch = batch)]
if group:
    flows.append(consume(events, group = group))

if not count:
    scenario("load", rate = rate, duration = duration, *flows)
elif duration == "30s":
    scenario("load", rate = rate, executor = records(count), *flows)
else:
    fail("--records and --duration both set the length of the run: give only one")
