// Package client holds what the programs need to reach a cluster, so that they all read the same
// files in the same way. No error quotes the content of a file.
//
//	tls.go              TLS from the files that flags name
//	common_name.go      certificates that name their host only in the common name
//	sasl.go             credentials from files, and the options of a Kafka client
//	properties.go       client.properties, and what became of each property
//	table.go            the known properties, under Java's and librdkafka's names
//	properties_tls.go   TLS from properties
//	properties_sasl.go  SASL from properties
//	jaas.go             the syntax of sasl.jaas.config
//	oauth.go            tokens from an identity provider
//	msk.go              AWS credentials for Amazon MSK
//	visibility.go       whether ACLs hide topics from the user
//	advertised.go       whether the addresses that a cluster advertises lead to it
//	errors.go           whether a cluster lacks a request, or a connection has failed
package client
