"""Writes and reads with default settings until its input ends: steady.py confluent|kafka-python ADDRESSES TOPIC. Prints "on" for each second in
which it did both, and at the end "pass", or "fail" and what a user would have seen."""
import os
import sys
import threading
import time
from collections.abc import Callable

library, addresses, topic = sys.argv[1:]
acked: set[bytes] = set()
read: set[bytes | None] = set()
errors: list[str] = []
over = threading.Event()

# A client's functions: send, flush and consume.
Client = tuple[Callable[[bytes], None], Callable[[], object], Callable[[], None]]


def confluent() -> Client:
    from confluent_kafka import Consumer, Producer
    p = Producer({"bootstrap.servers": addresses})

    def send(value: bytes) -> None:
        def heard(err: object, _: object) -> None:
            errors.append(f"send: {err}") if err else acked.add(value)
        p.produce(topic, value, on_delivery=heard)
        p.poll(0)

    def consume() -> None:
        c = Consumer({"bootstrap.servers": addresses, "group.id": topic, "auto.offset.reset": "earliest"})
        c.subscribe([topic])
        while True:
            m = c.poll(0.2)
            if m is not None and m.error():
                errors.append(f"poll: {m.error()}")
            elif m is not None:
                read.add(m.value())
    return send, lambda: p.flush(60), consume


def kafka_python() -> Client:
    from kafka import KafkaConsumer, KafkaProducer
    p = KafkaProducer(bootstrap_servers=addresses.split(","))

    def send(value: bytes) -> None:
        f = p.send(topic, value)
        f.add_callback(lambda _: acked.add(value))
        f.add_errback(lambda e: errors.append(f"send: {e!r}"))

    def consume() -> None:
        for m in KafkaConsumer(topic, bootstrap_servers=addresses.split(","), group_id=topic, auto_offset_reset="earliest"):
            read.add(m.value)
    return send, lambda: p.flush(60), consume


def guarded(f: Callable[[], None]) -> None:
    try:
        f()
    except Exception as e:  # any error that reaches the user is the result
        errors.append(f"{type(e).__name__}: {e}")


def await_end_of_input() -> None:
    sys.stdin.read()
    over.set()


send, flush, consume = {"confluent": confluent, "kafka-python": kafka_python}[library]()
threading.Thread(target=guarded, args=(consume,), daemon=True).start()
threading.Thread(target=await_end_of_input, daemon=True).start()


def produce() -> None:
    acks = reads = i = 0
    while not over.is_set():
        send(str(i).encode())
        time.sleep(0.02)
        i += 1
        if i % 50 == 0 and len(acked) > acks and len(read) > reads:
            print("on", flush=True)
            acks, reads = len(acked), len(read)
    flush()


guarded(produce)
until = time.time() + 60
while not acked <= read and time.time() < until:
    time.sleep(0.05)
if not acked <= read:
    errors.append(f"read {len(read)} of {len(acked)}")
print(f"fail\t{len(errors)} errors, first {errors[0]}" if errors else "pass", flush=True)
os._exit(0)
