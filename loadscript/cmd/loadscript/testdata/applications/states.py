"""A librdkafka service with a state machine for each order. It answers each event with whether its transition is valid.

application_kafka_test.go describes its arguments. The correct version gives all events of a key to one worker. The
concurrent version takes the workers in turn, so a payment can overtake the slow creation of its order.
"""

import itertools
import json
import sys
import time
import zlib
from concurrent.futures import ThreadPoolExecutor

from confluent_kafka import Consumer, Producer

PREVIOUS = {"created": "nothing", "paid": "created", "shipped": "paid", "cancelled": "created"}

brokers, name, version = sys.argv[1:4]
consumer = Consumer({"bootstrap.servers": brokers, "group.id": name, "auto.offset.reset": "earliest"})
producer = Producer({"bootstrap.servers": brokers})
producer.list_topics(name + "-out")
consumer.subscribe([name + "-in"])
workers = [ThreadPoolExecutor(1) for _ in range(16)]
turns = itertools.count()
states: dict[str, str] = {}


def apply(event: dict[str, str]) -> None:
    status = event["status"]
    if status == "created":
        time.sleep(0.1)
    state = states.get(event["id"], "nothing")
    states[event["id"]] = status
    transition = "valid" if state == PREVIOUS[status] else f"{status} after {state}"
    producer.produce(name + "-out", json.dumps({"event": event["event"], "transition": transition}).encode())


while True:
    message = consumer.poll(0.3)
    producer.poll(0)
    if message is None or message.error():
        continue
    worker = next(turns) if version == "concurrent" else zlib.crc32(message.key() or b"")
    workers[worker % len(workers)].submit(apply, json.loads(message.value() or b""))
