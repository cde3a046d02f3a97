"""Runs an idempotent and a transactional librdkafka producer until it is killed: moving.py ADDRESSES NAME. It replaces a producer only when
that is unusable. switch_producers_test.go describes what it prints."""
import itertools
import os
import sys
import threading
import time
from collections.abc import Callable
from typing import Any

from confluent_kafka import KafkaException, Producer

addresses, name = sys.argv[1:]


def say(line: str) -> None:
    os.write(1, (line + "\n").encode())  # one write, so that the threads' lines do not mix


def send(p: Producer, value: str, n: int) -> None:
    p.produce("events", value, key=value, on_delivery=lambda e, _: say(f"error {value} {e}" if e else f"ack {value}"))
    p.poll(0)


def transact(p: Producer, value: str, n: int) -> None:
    p.begin_transaction()
    try:
        for partition in range(2):
            p.produce("ledger", f"{value}.{partition}", key=value, partition=partition)
            p.flush(10)
        if n % 4:
            p.commit_transaction(10)
            say(f"ack {value}.0 {value}.1")
            return
        say(f"abort {value}.0 {value}.1")
    except KafkaException as e:
        say(f"error {value} {e}")
    p.abort_transaction(10)


def run(topic: str, step: Callable[[Producer, str, int], None], settings: dict[str, Any]) -> None:
    numbers = itertools.count(1)
    while True:
        p = Producer({"bootstrap.servers": addresses, "topic.metadata.refresh.interval.ms": 2000, "reconnect.backoff.max.ms": 1000, **settings})
        try:
            if "transactional.id" in settings:
                p.init_transactions(10)
            for n in numbers:
                step(p, f"{name}-{topic}-{n}", n)
                time.sleep(0.05)
        except (KafkaException, SystemError) as e:  # poll raises the latter for a fatal error
            say(f"restart {name}-{topic} {e} {e.__cause__}")


threading.Thread(target=run, args=("events", send, {"enable.idempotence": True}), daemon=True).start()
run("ledger", transact, {"transactional.id": name, "transaction.timeout.ms": 3000})
