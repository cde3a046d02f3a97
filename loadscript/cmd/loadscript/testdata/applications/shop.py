"""Four librdkafka services whose output is not one record per input: a fan-out, a router with a dead-letter topic, a
count per key and an SQLite sink. All of them skip the orders that they know.

The arguments are the service, a database file, and those that application_kafka_test.go describes.
"""

import collections
import json
import sqlite3
import sys
from typing import Any

from confluent_kafka import Consumer, Producer

Order = dict[str, Any]

service, path, brokers, name, version = sys.argv[1:6]
producer = Producer({"bootstrap.servers": brokers, "enable.idempotence": True})
database = sqlite3.connect(path)
database.execute("CREATE TABLE IF NOT EXISTS orders (id TEXT PRIMARY KEY, amount INTEGER)")
counts: collections.Counter[str] = collections.Counter()


def send(suffix: str, value: Order, key: str | None = None) -> None:
    producer.produce(name + suffix, json.dumps(value).encode(), key)


def fan_out(order: Order, fault: str) -> None:
    items = order["items"]
    if fault == "drops":
        items = items[:1]
    elif fault == "repeats-an-item":
        items = items[:1] * len(items)
    for item in items:
        send("-out", {"id": order["id"], "sku": item["sku"]})


def route(order: Order, fault: str) -> None:
    valid = order["amount"] > 0
    if valid or fault == "bills-rejects":
        send("-out", {"order": order["id"], "total": order["amount"]})
    if valid and fault == "retries-double":
        send("-out", {"order": order["id"], "total": 2 * order["amount"]})
    if not valid and fault != "drops":
        send("-dead", order)


def count(order: Order, fault: str) -> None:
    customer = order["customer"]
    counts[customer] += 2 if fault == "counts-twice" else 1
    send("-out", {"count": counts[customer]}, customer)


def store(order: Order, fault: str) -> None:
    if fault != "drops":
        database.execute("INSERT INTO orders VALUES (?, ?)", (order["id"], order["amount"]))


def main() -> None:
    handle = {"fan-out": fan_out, "dead-letter": route, "count": count, "sink": store}[service]
    consumer = Consumer({
        "bootstrap.servers": brokers, "group.id": name, "auto.offset.reset": "earliest", "enable.auto.commit": False,
        "isolation.level": "read_uncommitted" if version == "reads-uncommitted" else "read_committed",
    })
    consumer.subscribe([name + "-in"])
    known: set[str] = set()
    while True:
        orders = [json.loads(m.value() or b"") for m in consumer.consume(100, 0.1) if not m.error()]
        for order in orders:
            if order["id"] not in known:
                known.add(order["id"])
                handle(order, version if len(known) % 5 == 0 else "")
        if orders:
            producer.flush()
            database.commit()
            consumer.commit(asynchronous=False)


main()
