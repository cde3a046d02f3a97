"""kafka_python.py CONFIG TOPIC MILLISECONDS: connects with kafka-python's configuration and produces for that long, at least one record."""
import sys
import time
from typing import Any

from kafka import KafkaProducer

path, topic, ms = sys.argv[1:]
given: dict[str, Any] = {}
exec(open(path, encoding="utf-8").read(), given)
n = 0
try:
    p = KafkaProducer(**given["config"], max_block_ms=10000)
    while True:
        p.send(topic, b"python").get(10)
        n += 1
        if n == 1:
            end = time.monotonic() + int(ms) / 1000
        if time.monotonic() >= end:
            break
    print("in", n)
except Exception as e:
    print("out", type(e).__name__ + ":", " ".join(str(e).split()))
