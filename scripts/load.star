"""A constant load defined by flags: loadscript run --topic orders --rate 2k/s --duration 30s --size 1KiB

Takes 30 seconds by default. loadscript runs this script if no other is named.
"""

name = param("topic", "loadscript-load", help = "topic to produce to, or several with commas; a missing one is created and deleted afterwards")
rate = param("rate", "1k/s", help = "records, or bytes, per second; max: as fast as possible")
duration = param("duration", "30s", help = "length of the run")
count = param("records", 0, help = "send this many records at the rate, instead of running for a duration")
size = param("size", "1KiB", help = "send random bytes of this size")
schema = param("schema", "", help = "generate the values from this Avro, Protobuf or JSON Schema file")
subject = param("subject", "", help = "generate the values from this subject of --schema-registry; default: the schema of the topic's newest record, or else TOPIC-value")
key_subject = param("key_subject", "", help = "likewise for the keys, with TOPIC-key; an empty name sends no keys")
message = param("message", "", help = "Protobuf message of the values; default: that of the topic's newest record")
key_message = param("key_message", "", help = "likewise for the keys")
pool = param("pool", 0, help = "encode this many records of a schema before the run, and cycle through them; 0: encode each record")
partitions = param("partitions", 0, help = "partitions of a newly created topic; 0: the broker's default")
producers = param("producers", 1, help = "number of producers")
acks = param("acks", "all", help = "acknowledgements required: all, 1 or 0; with all, the producers are idempotent")
compression = param("compression", "none", help = "none, gzip, snappy, lz4 or zstd")
linger = param("linger", "", help = "how long a producer waits to fill a batch; default: 0s, whereas Kafka 4's producer waits 5ms")
batch = param("batch", "auto", help = "maximum batch size; auto: 1MiB or batch.size of --command-config, raised to fit the largest record")
group = param("group", "", help = "also consume the topic with this group")
consumers = param("consumers", 1 if group else 0, help = "members of that group; without --group, it is named loadscript-load")

if message and not (schema or subject):
    fail("--message needs --schema or --subject")
if key_message and not key_subject:
    fail("--key-message needs --key-subject")
if pool and not (schema or subject or key_subject):
    fail("--pool needs --schema or --subject")
if count and duration != "30s":
    fail("--records and --duration both set the length of the run: give only one")

value = gen.bytes(size)
if schema or subject:
    value = gen.schema(schema or None, subject = subject or None, message = message or None, pool = pool or None)
key = gen.schema(subject = key_subject, message = key_message or None, pool = pool or None) if key_subject else None
events = [topic(one.strip(), partitions = partitions or None) for one in name.split(",")]
batching = {} if batch == "auto" else {"batch": batch}
flows = [produce(events, producers = producers, value = value, key = key, acks = acks, compression = compression, linger = linger or None, **batching)]
if consumers:
    flows.append(consume(events, group = group or "loadscript-load", members = consumers))

if rate in ["max", "-1"]:
    scenario("load", executor = records(count) if count else full_speed(duration), *flows)
elif count:
    scenario("load", rate = rate, executor = records(count), *flows)
else:
    scenario("load", rate = rate, duration = duration, *flows)
