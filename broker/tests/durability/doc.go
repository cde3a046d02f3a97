// Package durability tests that acknowledged records survive SIGKILL, power cuts, wrong clocks, and disks that are
// full, stalled, corrupt or rolled back. docs/internals/testing.md describes the scenarios.
package durability
