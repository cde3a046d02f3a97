// Package authn finds out who a client is: the server's side of SASL's conversations. It knows no sockets, no frames and no clock;
// package api carries the messages, and decides how long a client may take.
//
//	SCRAM-SHA-512, SCRAM-SHA-256   RFC 5802, RFC 7677: the password never leaves the client
//	PLAIN                          RFC 4616: it does, and is checked against the same stored verifiers
//
// What Kafka's clients do that the RFCs do not say: they end a SCRAM conversation with the server's signature, without an answer to
// it, and they take a password's bytes as they are, without SASLprep.
//
// # Invariants
//
//	P1  A Result names the user whose secret was proved, and nobody else: who claims another name beside it is refused.
//	P2  Whoever is refused is told nothing by which an unknown user differs from a wrong password: the messages are of the same
//	    form, come after the same number of steps, and cost the same work. A Refusal's text is for the broker's log alone.
//	P3  Secrets are compared by hmac.Equal, and stand in no error, log line or String method.
//	P4  Work for who is not logged in is bounded: a message costs a few hashes, but for PLAIN's many rounds, of which only a
//	    few run at once, and one for each user whose password is right.
package authn
