// Package groups tests the coordinators: consumer groups, offsets, transactions and share groups, also through restarts
// and failovers. It has the benchmarks of make benchmark-queues.
package groups
