"""The verify hooks for the count and the sink of shop.py. The arguments are the service, its database and its name."""

import collections
import json
import os
import sqlite3
import sys

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, KafkaException, TopicPartition

service, path, name = sys.argv[1:4]
inputs = [json.loads(line) for line in sys.stdin]


def verify_counts() -> None:
    """Each customer's count must have grown by that customer's inputs, whatever earlier runs have left."""
    began = min(record["timestamp"] for record in inputs)
    topic = name + "-out"
    consumer = Consumer({"bootstrap.servers": os.environ["BROKERS"], "group.id": "verify", "enable.partition.eof": True})
    unread = set(consumer.list_topics(topic).topics[topic].partitions)
    consumer.assign([TopicPartition(topic, p, OFFSET_BEGINNING) for p in unread])
    before: collections.Counter[str] = collections.Counter()
    after: collections.Counter[str] = collections.Counter()
    while unread:
        for message in consumer.consume(1000, 0.1):
            error = message.error()
            if error is None:
                customer = (message.key() or b"").decode()
                after[customer] = json.loads(message.value() or b"")["count"]
                if message.timestamp()[1] < began:
                    before[customer] = after[customer]
            elif error.code() == KafkaError._PARTITION_EOF:
                unread -= {message.partition()}
            else:
                raise KafkaException(error)
    sent = collections.Counter(record["value"]["customer"] for record in inputs)
    if after - before != sent:
        sys.exit(f"the counts grew by {dict(after - before)}, and not by {dict(sent)}")


def verify_rows() -> None:
    rows = dict(sqlite3.connect(path).execute("SELECT id, amount FROM orders"))
    if missing := sum(rows.get(record["value"]["id"]) != record["value"]["amount"] for record in inputs):
        sys.exit(f"{missing} orders are not stored")
    with open(os.environ["ABORTED_INPUTS"]) as lines:
        if aborted := sum(json.loads(line)["value"]["id"] in rows for line in lines):
            sys.exit(f"{aborted} aborted orders are stored")


{"count": verify_counts, "sink": verify_rows}[service]()
