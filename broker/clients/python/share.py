"""A share consumer: share.py ADDRESS QUEUE RECORDS. It prints each delivery; see share_row_test.go."""
import sys

from confluent_kafka import AcknowledgeType, ShareConsumer

from cells import text

address, queue, left = sys.argv[1], sys.argv[2], int(sys.argv[3])
consumer = ShareConsumer({"bootstrap.servers": address, "group.id": queue, "share.acknowledgement.mode": "explicit"})
consumer.subscribe([queue])
while left > 0:
    for record in consumer.poll(0.2):
        if record.error():
            sys.exit(str(record.error()))
        value, count = text(record.value()), record.delivery_count()
        print(f"{value}#{count}")
        if value == "retry" and count == 1:
            consumer.acknowledge(record, AcknowledgeType.RELEASE)
            continue
        consumer.acknowledge(record, AcknowledgeType.REJECT if value == "reject" else AcknowledgeType.ACCEPT)
        left -= 1
    for failure in consumer.commit_sync().values():
        if failure:
            sys.exit(str(failure))
consumer.close()
