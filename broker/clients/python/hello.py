"""Sends a record and reads it back: hello.py confluent|kafka-python JSON TOPIC. JSON has the client's own settings."""
import json
import os
import sys
import time
from typing import Any

TIMEOUT_MS = int(os.environ.get("TIMEOUT_MS", 60000))


def confluent(settings: dict[str, Any], topic: str) -> None:
    from confluent_kafka import Consumer, Producer, TopicPartition
    heard: list[str] = []
    errors: list[object] = []
    settings["error_cb"] = lambda e: heard.append(str(e))
    p = Producer({**settings, "message.timeout.ms": TIMEOUT_MS})
    p.produce(topic, b"hello", on_delivery=lambda err, _: errors.append(err) if err else None)
    left = p.flush(TIMEOUT_MS / 1000 + 7)
    if errors or left:
        raise RuntimeError(f"{errors}; {heard}")
    c = Consumer({**settings, "group.id": "hello", "enable.auto.commit": False})
    c.assign([TopicPartition(topic, 0, 0)])
    until = time.time() + 60
    while time.time() < until:
        m = c.poll(1)
        if m is not None and not m.error() and m.value() == b"hello":
            return
    raise RuntimeError(f"nothing came back; {heard}")


def kafka_python(settings: dict[str, Any], topic: str) -> None:
    from kafka import KafkaConsumer, KafkaProducer
    p = KafkaProducer(max_block_ms=TIMEOUT_MS, request_timeout_ms=5000, bootstrap_timeout_ms=TIMEOUT_MS, **settings)
    p.send(topic, b"hello").get(TIMEOUT_MS / 1000 + 2)
    p.close()
    for m in KafkaConsumer(topic, auto_offset_reset="earliest", consumer_timeout_ms=60000, **settings):
        if m.value == b"hello":
            return
    raise RuntimeError("nothing came back")


try:
    {"confluent": confluent, "kafka-python": kafka_python}[sys.argv[1]](json.loads(sys.argv[2]), sys.argv[3])
    print("pass")
except Exception as e:  # any client error is the result
    print(f"fail\t{type(e).__name__}: {e}")
    sys.exit(1)
