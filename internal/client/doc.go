// Package client holds what the programs need to reach a cluster and its schema registry, so that they all read the same
// files in the same way. Text files go through package textfile, and no error quotes one.
//
//	tls.go          TLS from PEM files
//	common_name.go  certificates that name their host only in the common name
//	sasl.go         credentials from files, and the options of a Kafka client
//	registry.go     HTTP requests to a schema registry
package client
