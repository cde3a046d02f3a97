// Package harness starts the brokers of a benchmark and loads them without a client library.
package harness
