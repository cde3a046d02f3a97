"""A librdkafka service that turns orders into invoices. application_kafka_test.go describes its arguments."""

import json
import sys
import time

from confluent_kafka import Consumer, Producer

brokers, name, version, capacity = sys.argv[1:5]
exactly_once = version == "exactly-once"
consumer = Consumer({
    "bootstrap.servers": brokers, "group.id": name, "group.instance.id": name,
    "auto.offset.reset": "earliest", "enable.auto.commit": not exactly_once, "enable.auto.offset.store": False,
    "auto.commit.interval.ms": 15000 if version == "duplicates" else 1000,
})
if exactly_once:
    producer = Producer({"bootstrap.servers": brokers, "transactional.id": name})
    producer.init_transactions()
else:
    producer = Producer({"bootstrap.servers": brokers, "linger.ms": 50})
producer.list_topics(name + "-out")
consumer.subscribe([name + "-in"])

count, due = 0, 0.0
while True:
    orders = [m for m in consumer.consume(500 if exactly_once else 10, 0.3) if not m.error()]
    if not orders:
        continue
    if exactly_once:
        producer.begin_transaction()
    for message in orders:
        count += 1
        # The service makes up for short pauses, so that commits do not lower its capacity.
        due = max(due, time.monotonic() - 0.4) + 1 / int(capacity)
        time.sleep(max(due - time.monotonic(), 0))
        order = json.loads(message.value() or b"")
        affected = count % 1000 == 500
        if not (affected and version == "drops"):
            total = order["amount"] + int(affected and version == "wrong")
            producer.produce(name + "-out", json.dumps({"order": order["id"], "total": total}).encode())
        if not exactly_once and (version != "stops-committing" or count < 500):
            consumer.store_offsets(message)
    if exactly_once:
        producer.send_offsets_to_transaction(consumer.position(consumer.assignment()), consumer.consumer_group_metadata())
        producer.commit_transaction()
    producer.poll(0)
