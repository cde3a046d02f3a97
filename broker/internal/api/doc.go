// Package api answers the requests of the Kafka protocol, one file per API key. It is the only package where wire messages and
// the engine's batches and spans meet.
//
// It decides nothing that another package owns: topics says what exists, partition what is committed, group who is a member.
// It translates, checks what only the protocol can be wrong about, and maps errors onto Kafka's codes (codes.go).
//
//	server.go    what a server is made of, and what all connections share
//	session.go   one connection: header, version, errors that close
//	table.go     which keys and versions are served, by which handlers, to whom
//	identity.go, access.go, needs.go   who a client is, and what it may do
//	pending.go   responses that are there, or that wait
//	reservation.go   the memory that a request reserves until its response is sent
//	layout.go    where topics, partitions and brokers are, as clients are told
//	leaders.go   who leads, for clients that ask the wrong broker, or too early
//	peers.go     what brokers ask of each other
//	controlled.go   requests that are the controller's to answer
//	again.go     what is left for the next controller when one is replaced in the middle of a request
//	doubt.go     what a client is told whose request went to two controllers
//	through.go   connections that lead to another broker
//	order.go     what waits for what on one connection
//	fetch_*.go   what a fetch keeps: its session, the records that it has read, where it waits for more
//	NN_name.go   the handlers: a function for each API key, and below it what that key alone needs
//
// A request is what a handler has at hand: it decodes, answers, and waits. What it may do is the caller's to say.
//
// # Invariants
//
//	A1  A produce request is acknowledged only when every batch taken from it is committed, that is flushed. That holds for
//	    acks=1 as for acks=all: the leader's acknowledgement is a promise too.
//	A2  Record bytes are not copied: they are appended from the frame that they came in, which the engine releases, and are
//	    fetched as spans that the socket sends from the file.
//	A3  A request that cannot be decoded closes the connection, with one log line; one that can is answered in its own version.
//	A4  Requests of one connection are begun in order, and each sees what those before it changed, whether or not the client has waited for
//	    their answers. Produce requests and commits do not wait for each other: their logs keep the order, and they share flushes.
//	A5  What is advertised is what the table has, and nothing else is answered. It contains the exact versions that old clients
//	    probe for; Produce 0 to 2 are advertised and refused.
//	A6  Nobody is answered what he has no right to: a handler asks for each thing that it does or shows (access.go), in the order right,
//	    existence, validity. A key that does not say what it needs is not served.
//	A7  A client's request reserves the heap that it and its response need, and holds it until the response is sent. One that needs more than
//	    the memory limit allows closes its connection, with one log line. Requests of brokers reserve nothing.
package api
