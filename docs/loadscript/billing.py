"""The example service of "Test your application": it writes an invoice for each order."""

import json
import signal
import sys
import threading
import time

from confluent_kafka import Consumer, Producer

consumer = Consumer({
    "bootstrap.servers": sys.argv[1], "group.id": "billing",
    "auto.offset.reset": "earliest", "enable.auto.commit": False,
})
producer = Producer({"bootstrap.servers": sys.argv[1]})
stopping = threading.Event()
signal.signal(signal.SIGTERM, lambda *_: stopping.set())
consumer.subscribe(["orders"], on_assign=lambda *_: print("billing is ready", flush=True))

while not stopping.is_set():
    messages = [m for m in consumer.consume(50, timeout=0.1) if not m.error()]
    for message in messages:
        order = json.loads(message.value() or b"")
        time.sleep(0.004)  # This stands for a database call.
        invoice = {"order": order["id"], "total": order["amount"], "status": "OK" if order["amount"] > 0 else "ERROR"}
        producer.produce("invoices", json.dumps(invoice).encode())
    if messages:
        producer.flush()
        consumer.commit(asynchronous=False)
consumer.close()
