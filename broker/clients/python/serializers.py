"""The schema registry serializers of confluent-kafka. Arguments: bootstrap address, topic prefix, registry URL."""
import json
import sys
from collections.abc import Callable
from typing import Any

import confluent_kafka
from confluent_kafka import Consumer, Message, Producer, TopicPartition
from confluent_kafka.schema_registry import Schema, SchemaReference, SchemaRegistryClient, header_schema_id_serializer
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.error import SchemaRegistryError
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import descriptor_pb2, descriptor_pool, message_factory, text_format, timestamp_pb2

from cells import cell, check

address, prefix, url = sys.argv[1:]
print("version", confluent_kafka.version(), sep="\t")
producer = Producer({"bootstrap.servers": address})
consumer = Consumer({"bootstrap.servers": address, "group.id": prefix + "g", "enable.auto.commit": False})


def registry() -> SchemaRegistryClient:
    """Each serializer and deserializer has its own client, so that none is served from another's cache."""
    return SchemaRegistryClient({"url": url})


def round_trip(name: str, value: object, serializer: Callable[..., Any], deserializer: Callable[..., Any]) -> Message:
    topic = prefix + name
    headers: list[tuple[str, str | bytes | None]] = []
    errors: list[object] = []
    data = serializer(value, SerializationContext(topic, MessageField.VALUE, headers))
    producer.produce(topic, data, headers=headers, on_delivery=lambda err, _: errors.append(err))
    producer.flush()
    check(errors == [None], f"produce: {errors}")
    consumer.assign([TopicPartition(topic, 0, 0)])
    record = consumer.poll()
    assert record is not None  # there is no timeout
    got = deserializer(record.value(), SerializationContext(topic, MessageField.VALUE, record.headers()))
    check(got == value, f"sent {value}, got {got}")
    return record


def referring(kind: str, name: str, item: object, order: object) -> Schema:
    subject = f"{prefix}{kind}-item"
    registry().register_schema(subject, Schema(json.dumps(item), kind))
    return Schema(json.dumps(order), kind, [SchemaReference(name, subject, 1)])


def avro_record(name: str, **fields: str) -> dict[str, object]:
    return {"type": "record", "name": name, "fields": [{"name": n, "type": t} for n, t in fields.items()]}


def avro() -> None:
    schema = referring("AVRO", "Item", avro_record("Item", sku="string"), avro_record("Order", item="Item"))
    round_trip("avro", {"item": {"sku": "a"}}, AvroSerializer(registry(), schema), AvroDeserializer(registry()))


def json_schema() -> None:
    item = {"type": "object", "properties": {"sku": {"type": "string"}}}
    order = {"title": "Order", "type": "object", "properties": {"item": {"$ref": "item.json"}}}
    schema = referring("JSON", "item.json", item, order)
    round_trip("json", {"item": {"sku": "a"}}, JSONSerializer(schema, registry()), JSONDeserializer(None, schema_registry_client=registry()))


ITEM = """name: "shop/item.proto" package: "shop" syntax: "proto3"
message_type { name: "Item" field { name: "sku" number: 1 type: TYPE_STRING label: LABEL_OPTIONAL } }"""

# Line precedes the map's entry type, so its message indexes are [1, 0]. Printing must keep that order.
ORDER = """name: "shop/order.proto" package: "shop" syntax: "proto3"
dependency: "shop/item.proto" dependency: "google/protobuf/timestamp.proto"
message_type { name: "Unused" }
message_type {
  name: "Order"
  field { name: "tags" number: 1 type: TYPE_MESSAGE type_name: ".shop.Order.TagsEntry" label: LABEL_REPEATED }
  nested_type {
    name: "Line"
    field { name: "item" number: 1 type: TYPE_MESSAGE type_name: ".shop.Item" label: LABEL_OPTIONAL }
    field { name: "at" number: 2 type: TYPE_MESSAGE type_name: ".google.protobuf.Timestamp" label: LABEL_OPTIONAL }
  }
  nested_type {
    name: "TagsEntry" options { map_entry: true }
    field { name: "key" number: 1 type: TYPE_STRING label: LABEL_OPTIONAL }
    field { name: "value" number: 2 type: TYPE_STRING label: LABEL_OPTIONAL }
  }
}"""


def protobuf() -> None:
    pool = descriptor_pool.Default()
    for text in ITEM, ORDER:
        pool.Add(text_format.Parse(text, descriptor_pb2.FileDescriptorProto()))
    line = message_factory.GetMessageClass(pool.FindMessageTypeByName("shop.Order.Line"))
    value = line(item={"sku": "a"}, at=timestamp_pb2.Timestamp(seconds=1))
    round_trip("protobuf", value, ProtobufSerializer(line, registry()), ProtobufDeserializer(line, None, registry()))

    # The descriptor that was sent, the text and the descriptor that are returned all find the one version.
    subject = prefix + "protobuf-value"
    ProtobufSerializer(line, registry(), {"auto.register.schemas": False})(value, SerializationContext(prefix + "protobuf", MessageField.VALUE))
    for form in None, "serialized":
        returned = registry().get_latest_version(subject, fmt=form)
        check(("message Line" in str(returned.schema.schema_str)) == (form is None), f"format {form}: {returned.schema.schema_str}")
        check(registry().register_schema(subject, returned.schema) == returned.schema_id, f"format {form} has another ID")


def header_id() -> None:
    serializer = AvroSerializer(registry(), '"string"', conf={"schema.id.serializer": header_schema_id_serializer})
    record = round_trip("header-id", "longer text", serializer, AvroDeserializer(registry()))
    check(record.value() == b"\x16longer text", f"the value has a prefix: {record.value()!r}")


def incompatible() -> None:
    subject = prefix + "incompatible-value"
    registry().register_schema(subject, Schema('"long"'))
    try:
        registry().register_schema(subject, Schema('"int"'))
    except SchemaRegistryError as e:
        return check(e.http_status_code == 409 and "version 1" in e.error_message, str(e))
    check(False, "accepted")


cell("avro", avro)
cell("protobuf", protobuf)
cell("json", json_schema)
cell("header-id", header_id)
cell("incompatible", incompatible)
consumer.close()
