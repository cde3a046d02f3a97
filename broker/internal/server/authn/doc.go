// Package authn authenticates clients: it is the server side of the SASL exchanges. It has no sockets, framing or
// clock; package api carries the messages and enforces timeouts.
//
//	SCRAM-SHA-512, SCRAM-SHA-256   RFC 5802, RFC 7677: the password never leaves the client
//	PLAIN                          RFC 4616: the password is sent and checked against the SCRAM verifiers
//	OAUTHBEARER                    RFC 7628: a JWT, verified with the identity provider's keys (package jwks)
//
// Kafka's clients differ from the RFCs in two ways: they do not reply to the server's final SCRAM message, and they use
// a password's bytes without SASLprep.
//
// # Invariants
//
//	P1  A Result names the user whose secret was proved. A different authorization identity is rejected.
//	P2  A client cannot tell an unknown user from a wrong password: the messages have the same form, come after the
//	    same number of steps, and cost the same work. A Failure's text is for the broker's log only.
//	P3  Secrets are compared with hmac.Equal and appear in no error, log line or String method.
//	P4  Work for unauthenticated clients is bounded. A message costs a few hashes, except for PLAIN's PBKDF2, whose
//	    concurrency is limited and whose result is cached for a correct password.
package authn
