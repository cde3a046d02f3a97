// Package security tests TLS, SASL, OAuth, ACLs and the audit log, between clients and brokers and among brokers. It
// includes the rotation of certificates and keys.
package security
