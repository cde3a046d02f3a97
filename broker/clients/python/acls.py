"""Manages ACLs with the admin clients of confluent-kafka and kafka-python: acls.py ADDRESS."""
import sys
from typing import Any

from confluent_kafka.admin import (AclBinding, AclBindingFilter, AclOperation, AclPermissionType, AdminClient, ResourcePatternType,
                                   ResourceType)
from kafka.admin import ACL, ACLFilter, ACLOperation, ACLPermissionType, ACLResourcePatternType, KafkaAdminClient, ResourcePattern
from kafka.admin import ResourceType as KafkaResourceType

from cells import cell, check

ADDR = sys.argv[1]


def confluent() -> None:
    admin = AdminClient({"bootstrap.servers": ADDR})
    rule = AclBinding(ResourceType.TOPIC, "confluent-", ResourcePatternType.PREFIXED, "User:alice", "*", AclOperation.READ, AclPermissionType.ALLOW)
    for f in admin.create_acls([rule]).values():
        f.result(20)
    wildcard: Any = None  # the library documents None, but declares str
    meant = AclBindingFilter(ResourceType.TOPIC, "confluent-1", ResourcePatternType.MATCH, wildcard, wildcard, AclOperation.ANY,
                             AclPermissionType.ANY)
    found = admin.describe_acls(meant).result(20)
    check(found == [rule], f"listed are {found}")
    gone = [f.result(20) for f in admin.delete_acls([meant]).values()]
    check(gone == [[rule]], f"deleted are {gone}")
    check(admin.describe_acls(meant).result(20) == [], "it is still there")


def kafka_python() -> None:
    admin = KafkaAdminClient(bootstrap_servers=ADDR)
    rule = ACL(principal="User:bob", host="10.0.0.1", operation=ACLOperation.WRITE, permission_type=ACLPermissionType.DENY,
               resource_pattern=ResourcePattern(KafkaResourceType.GROUP, "python", ACLResourcePatternType.LITERAL))
    made = admin.create_acls([rule])
    check(not made["failed"], f"{made}")
    meant = ACLFilter(principal="User:bob", host=None, operation=ACLOperation.ANY, permission_type=ACLPermissionType.ANY,
                      resource_pattern=ResourcePattern(KafkaResourceType.GROUP, "python", ACLResourcePatternType.LITERAL))
    found, _ = admin.describe_acls(meant)
    check(found == [rule], f"listed are {found}")
    admin.delete_acls([meant])
    found, _ = admin.describe_acls(meant)
    check(found == [], f"left are {found}")
    admin.close()


cell("confluent-kafka", confluent)
cell("kafka-python", kafka_python)
