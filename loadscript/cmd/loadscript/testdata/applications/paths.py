"""Reads loadscript-lifecycle to its end, and prints as JSON how many keys had each sequence of statuses."""

import json
import sys
from collections import Counter

from confluent_kafka import OFFSET_BEGINNING, Consumer, TopicPartition

TOPIC = "loadscript-lifecycle"

consumer = Consumer({"bootstrap.servers": sys.argv[1], "group.id": "paths", "enable.auto.commit": False, "enable.partition.eof": True})
unread = set(consumer.list_topics(TOPIC, 60).topics[TOPIC].partitions)
consumer.assign([TopicPartition(TOPIC, partition, OFFSET_BEGINNING) for partition in unread])
paths: dict[str, list[str]] = {}
while unread:
    message = consumer.poll(60)
    assert message is not None, f"partitions {unread} did not end"
    error = message.error()
    if error:
        assert error.name() == "_PARTITION_EOF", error
        unread -= {message.partition()}
        continue
    event = json.loads(message.value() or b"")
    assert message.key() == event["id"].encode(), event
    paths.setdefault(event["id"], []).append(event["status"])
print(json.dumps(Counter(" ".join(path) for path in paths.values())))
