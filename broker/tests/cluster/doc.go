// Package cluster tests replication and the controller on three or more brokers: failover, reassignments, changes of
// voters, demotion and the autopilot. Faults that threaten stored data are in ../durability.
package cluster
