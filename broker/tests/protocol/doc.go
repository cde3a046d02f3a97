// Package protocol tests a broker as its clients see it: the Kafka APIs for records, topics and settings, quotas,
// limits on malformed and oversized input, and the schema registry. Consumer groups and transactions are in ../groups.
package protocol
