# A declaration written for Kafka 3. .ci/install downloads the provider version that it names.
terraform {
  required_providers {
    kafka = { source = "mongey/kafka", version = "0.13.1" }
  }
}

variable "brokers" { type = string }
variable "updated" { default = false }

provider "kafka" {
  bootstrap_servers = split(",", var.brokers)
  tls_enabled       = false
}

resource "kafka_topic" "orders" {
  name               = "orders"
  partitions         = var.updated ? 4 : 3
  replication_factor = 3
  config = merge({
    "cleanup.policy"                      = "compact,delete"
    "min.insync.replicas"                 = "2"
    "message.format.version"              = "3.0-IV1"
    "message.downconversion.enable"       = "false"
    "message.timestamp.difference.max.ms" = var.updated ? "7200000" : "3600000"
  }, var.updated ? {} : { "retention.ms" = "86400000" })
}

resource "kafka_topic" "audit" {
  name               = "audit"
  partitions         = 2
  replication_factor = var.updated ? 3 : 2
}

resource "kafka_acl" "billing" {
  resource_name       = kafka_topic.orders.name
  resource_type       = "Topic"
  acl_principal       = "User:billing"
  acl_host            = "*"
  acl_operation       = "Read"
  acl_permission_type = "Allow"
}

resource "kafka_quota" "billing" {
  entity_type = "user"
  entity_name = "billing"
  config      = { consumer_byte_rate = var.updated ? "2000000" : "1000000" }
}

resource "kafka_user_scram_credential" "billing" {
  username        = "billing"
  scram_mechanism = "SCRAM-SHA-512"
  password        = "only-for-this-test"
}
