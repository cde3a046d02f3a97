// Package kclient holds what all of loadscript's Kafka clients share: connection options, TLS and SASL, advice for
// connection errors, the reasons for rejected records, backoff, and admin lookups that retry.
//
// It wraps franz-go and keeps no state. It knows nothing about scenarios and generates no load.
package kclient
