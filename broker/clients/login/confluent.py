"""confluent.py CONFIG TOPIC MILLISECONDS: connects with librdkafka's configuration and produces for that long, at least one record."""
import sys
import time

from confluent_kafka import KafkaError, Producer

path, topic, ms = sys.argv[1:]
config = dict(line.rstrip("\n").split("=", 1) for line in open(path, encoding="utf-8") if "=" in line)
errors: list[KafkaError] = []
p = Producer({**config, "message.timeout.ms": 10000, "error_cb": errors.append})
n = 0
while True:
    done: list[KafkaError | None] = []
    p.produce(topic, "python", on_delivery=lambda err, _: done.append(err))
    while not done and not any(e.code() == KafkaError._AUTHENTICATION for e in errors):
        p.poll(0.05)
    if not done or done[0]:
        print("out", " ".join(str(e) for e in errors[:1] + done[:1]))
        p.purge()
        break
    n += 1
    if n == 1:
        end = time.monotonic() + int(ms) / 1000
    if time.monotonic() >= end:
        print("in", n)
        break
