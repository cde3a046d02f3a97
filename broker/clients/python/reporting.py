"""Runs producers and consumers on command, and prints what they report: reporting.py librdkafka|kafka-python|aiokafka ADDRESSES.
reporting_test.go has the protocol."""
import abc
import asyncio
import contextlib
import logging
import os
import sys
import threading
import time
from collections.abc import Callable, Coroutine, Iterator
from typing import Any

library, addresses = sys.argv[1:]
# A delivery callback gets an error or None.
Delivered = Callable[[Any], None]
# A consumed record is its topic, partition and value.
Record = tuple[str | None, int | None, bytes | None]


def report(*words: object) -> None:
    os.write(1, (" ".join(map(str, words)).replace("\n", " ") + "\n").encode())


class Client(abc.ABC):
    """A producer or a consumer of one library."""
    client: Any = None

    def __init__(self, name: str) -> None:
        self.name = name
        self.transactional_id = name if name.endswith("-txn") else None
        self.idempotent = not name.endswith("-plain")

    @abc.abstractmethod
    def open_producer(self, topic: str) -> None: ...

    @abc.abstractmethod
    def open_consumer(self, topics: list[str]) -> None: ...

    @abc.abstractmethod
    def produce(self, topic: str, partition: int, value: bytes, delivered: Delivered) -> None: ...

    @abc.abstractmethod
    def poll(self) -> Iterator[Record]: ...

    def call(self, method: str) -> None:
        """Calls a method that has the same name in all libraries."""
        getattr(self.client, method)()

    def close(self) -> None:
        self.call("close")

    def report_error(self, error: Any) -> None:
        report("error", self.name, type(error).__name__, error)


class Librdkafka(Client):
    def config(self) -> dict[str, Any]:
        return {"bootstrap.servers": addresses, "client.id": self.name, "log_level": 0, "reconnect.backoff.max.ms": 1000}

    def open_producer(self, topic: str) -> None:
        from confluent_kafka import KafkaException, Producer
        mode: dict[str, Any] = {"transactional.id": self.name} if self.transactional_id else {"enable.idempotence": self.idempotent}
        self.client = Producer(self.config() | mode)
        if self.transactional_id:
            self.client.init_transactions()
        with contextlib.suppress(KafkaException):
            self.client.list_topics(topic, timeout=5)
        time.sleep(0.6)  # until it has a producer ID, it would collect all records of a partition in one batch

    def open_consumer(self, topics: list[str]) -> None:
        from confluent_kafka import Consumer
        self.client = Consumer(self.config() | {"group.id": self.name, "auto.offset.reset": "earliest"})
        self.client.subscribe(topics)

    def produce(self, topic: str, partition: int, value: bytes, delivered: Delivered) -> None:
        from confluent_kafka import KafkaError, KafkaException
        try:
            self.client.produce(topic, value, partition=partition, on_delivery=lambda error, _: delivered(error))
        except KafkaException as e:
            if self.transactional_id and e.args[0].code() == KafkaError._STATE:
                try:
                    self.client.commit_transaction()  # The transaction has failed, and only this call says why.
                except KafkaException as cause:
                    raise cause from None
            raise

    def poll(self) -> Iterator[Record]:
        m = self.client.poll(1)
        if m is not None and m.error():
            self.report_error(m.error())
        elif m is not None:
            yield m.topic(), m.partition(), m.value()

    def report_error(self, error: Any) -> None:
        from confluent_kafka import KafkaError, KafkaException
        error = getattr(error, "__cause__", None) or error  # a fatal error arrives inside a SystemError
        if isinstance(error, KafkaException):
            error = error.args[0]
        report("error", self.name, error.name() if isinstance(error, KafkaError) else type(error).__name__, error)


class KafkaPython(Client):
    def open_producer(self, topic: str) -> None:
        from kafka import KafkaProducer
        self.client = KafkaProducer(bootstrap_servers=addresses.split(","), client_id=self.name, acks="all",
                                    enable_idempotence=self.idempotent, transactional_id=self.transactional_id)
        if self.transactional_id:
            self.client.init_transactions()

    def open_consumer(self, topics: list[str]) -> None:
        from kafka import KafkaConsumer
        self.client = KafkaConsumer(*topics, bootstrap_servers=addresses.split(","), client_id=self.name, group_id=self.name,
                                    auto_offset_reset="earliest")

    def produce(self, topic: str, partition: int, value: bytes, delivered: Delivered) -> None:
        self.client.send(topic, value, partition=partition).add_callback(lambda _: delivered(None)).add_errback(delivered)

    def poll(self) -> Iterator[Record]:
        for records in self.client.poll(10_000).values():
            yield from ((r.topic, r.partition, r.value) for r in records)


class Aiokafka(Client):
    loop = asyncio.new_event_loop()

    def wait(self, call: Coroutine[Any, Any, Any]) -> Any:
        return asyncio.run_coroutine_threadsafe(call, self.loop).result()

    async def start(self, kind: type, *topics: str, **config: object) -> None:
        self.client = kind(*topics, bootstrap_servers=addresses, client_id=self.name, **config)
        await self.client.start()

    def open_producer(self, topic: str) -> None:
        from aiokafka import AIOKafkaProducer
        self.wait(self.start(AIOKafkaProducer, acks="all", enable_idempotence=self.idempotent, transactional_id=self.transactional_id))

    def open_consumer(self, topics: list[str]) -> None:
        from aiokafka import AIOKafkaConsumer
        self.wait(self.start(AIOKafkaConsumer, *topics, group_id=self.name, auto_offset_reset="earliest", session_timeout_ms=30_000))

    def produce(self, topic: str, partition: int, value: bytes, delivered: Delivered) -> None:
        result = self.wait(self.client.send(topic, value, partition=partition))
        self.loop.call_soon_threadsafe(result.add_done_callback, lambda _: delivered(result.exception()))

    def poll(self) -> Iterator[Record]:
        for records in self.wait(self.client.getmany(timeout_ms=1000)).values():
            yield from ((r.topic, r.partition, r.value) for r in records)

    def call(self, method: str) -> None:
        self.wait(getattr(self.client, method)())

    def close(self) -> None:
        self.call("stop")


LIBRARIES: dict[str, Callable[[str], Client]] = {"librdkafka": Librdkafka, "kafka-python": KafkaPython, "aiokafka": Aiokafka}
producers: dict[str, Client] = {}
consuming: set[str] = set()


def send(p: Client, topic: str, partitions: int, first: int, count: int) -> None:
    if p.name not in producers:
        p.open_producer(topic)
        producers[p.name] = p
    if p.transactional_id:
        p.call("begin_transaction")
    reported = threading.Semaphore(0)
    try:
        for n in range(first, first + count):
            def delivered(error: Any, n: int = n) -> None:
                if error:
                    p.report_error(error)
                elif not p.transactional_id:
                    report("ack", p.name, n)
                reported.release()
            p.produce(topic, n % partitions, f"{p.name} {n}".encode(), delivered)
            time.sleep(0.02)
        p.call("commit_transaction" if p.transactional_id else "flush")
    except Exception:
        if p.transactional_id:
            with contextlib.suppress(Exception):  # the first error is the one to report
                p.call("abort_transaction")
        raise
    for _ in range(count):  # a flush may return before the callbacks have run
        reported.acquire()
    if p.transactional_id:
        report("ack", p.name, *range(first, first + count))


def consume(c: Client, topics: list[str]) -> None:
    consuming.add(c.name)
    c.open_consumer(topics)
    while c.name in consuming:
        try:
            for topic, partition, value in c.poll():
                report("record", c.name, topic, partition, "null" if value is None else value.decode())
        except Exception as e:
            c.report_error(e)
            time.sleep(1)
    c.close()


def run(command: str, name: str, *args: str) -> None:
    client = producers.get(name) or LIBRARIES[library](name)
    try:
        if command == "send":
            send(client, args[0], *map(int, args[1:]))
        elif command == "consume":
            consume(client, args[0].split(","))
        elif name in producers:
            producers.pop(name).close()
        else:
            consuming.discard(name)
    except Exception as e:  # any error that reaches the application is a result
        client.report_error(e)
    report("done", name)


logging.disable()
# Concurrent imports of a package with cycles can fail, so the main thread imports it first.
__import__({"librdkafka": "confluent_kafka", "kafka-python": "kafka"}.get(library, library))
threading.Thread(target=Aiokafka.loop.run_forever, daemon=True).start()
for line in sys.stdin:
    threading.Thread(target=run, args=line.split(), daemon=True).start()
os._exit(0)
