// Package mirror tests mirroring between clusters: migrations, standby clusters, failover and the way back. The
// scenarios that also run against Apache Kafka are in package mirrortest.
package mirror
