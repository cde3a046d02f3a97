// Package admin is the admin client behind the streambus command. It manages topics, records, groups, settings, users,
// ACLs, quotas, reassignments and the quorum voters. It uses only the Kafka protocol, so it also works with other
// Kafka-compatible clusters; only the target of a mirror must be StreamBus.
//
// The package reads no flags, prints nothing and never prompts. Each call returns rows, plain structs that suit a table
// or JSON, and an error.
//
// # Results
//
// A call on several topics or partitions can succeed partially. The rows describe the successes, and the error joins
// one error per failure, with advice. Rows are sorted. In a row, -1 stands for an unknown number.
//
// # Timeouts
//
// Options.Timeout bounds each call, except those whose duration depends on the data: Produce, Consume, Redrive,
// PlanReset, the calls that create, grow or delete a list of topics or groups, the mirror calls, and the calls that wait
// for a reassignment. In these it bounds each request, and the context bounds the whole call.
package admin
