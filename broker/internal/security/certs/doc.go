// Package certs loads a private key, its certificate chain and the trusted CAs for TLS. It detects a file's format from
// its content, and for an unusable file reports what it holds and which command fixes it. It also issues certificates
// (Init, Client, Renew) and maps certificates to principals (Name, Rules).
//
// It knows nothing of the Kafka protocol or listeners, and opens no connection.
//
//	files ──▶ bundle: all keys and certificates ──▶ Identity: key, leaf, ordered chain ──▶ Reloader ──▶ tls.Config
//
// The broker calls Reloader.Reload every few seconds to pick up changed files. Between brokers, a Keyring adds the
// certificates of recently replaced CAs.
//
// # Invariants
//
//	T1  A connection gets a fully loaded and validated certificate. A new key pair replaces the old one atomically;
//	    an invalid one leaves the old one in use.
//	T2  Sessions are never resumed (no tickets), so each connection is verified against the current trusted CAs.
//	T3  No message contains any part of a private key or password.
//	T4  A CA that the files no longer list is trusted only between brokers, and only for the grace period. A restart
//	    does not extend that period, and a longer one does not revive a CA whose period has ended.
//	T5  The key in use is never stored, so a copy of the data directory holds no lasting credential, and an old copy
//	    cannot start a grace period for a CA that was replaced since.
package certs
