"""Runs librdkafka producers on command, and prints their delivery reports: reporting.py ADDRESSES. reporting_test.go has the protocol."""
import contextlib
import os
import sys
import threading
import time

from confluent_kafka import KafkaException, Producer

producers: dict[str, Producer] = {}


def report(*words: object) -> None:
    os.write(1, (" ".join(map(str, words)).replace("\n", " ") + "\n").encode())


def send(name: str, topic: str, partitions: int, first: int, count: int) -> None:
    transactional = name.endswith("-txn")
    if name not in producers:
        mode: dict[str, str] = {"transactional.id": name} if transactional else {"enable.idempotence": "true"}
        producers[name] = Producer({"bootstrap.servers": sys.argv[1], "log_level": 0, "reconnect.backoff.max.ms": 1000, **mode})
        if transactional:
            producers[name].init_transactions()
        with contextlib.suppress(KafkaException):
            producers[name].list_topics(topic, timeout=5)
        time.sleep(0.6)  # until it has a producer ID, it would collect all records of a partition in one batch
    p = producers[name]
    if transactional:
        p.begin_transaction()
    for n in range(first, first + count):
        def delivered(err: object, _: object, n: int = n) -> None:
            if err:
                report("error", name, err)
            elif not transactional:
                report("ack", name, n)
        p.produce(topic, f"{name} {n}".encode(), partition=n % partitions, on_delivery=delivered)
        time.sleep(0.02)
    if not transactional:
        p.flush()
        return
    try:
        p.commit_transaction()
    except KafkaException:
        p.abort_transaction()
        raise
    report("ack", name, *range(first, first + count))


def run(name: str, topic: str, partitions: str, first: str, count: str, keep: str) -> None:
    try:
        send(name, topic, int(partitions), int(first), int(count))
    except (KafkaException, SystemError) as e:
        report("error", name, e.__cause__ or e)
    if keep != "true":
        producers.pop(name, None)
    report("done", name)


for line in sys.stdin:
    threading.Thread(target=run, args=line.split(), daemon=True).start()
os._exit(0)
