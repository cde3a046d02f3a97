// Package observe holds what the console shows and the Kafka protocol cannot: an hour of rates, latency and disk use,
// lag in seconds and its cause, connected and refused clients, and record search.
//
// Each broker keeps only its own data, in bounded memory, and loses it at a restart. A Client asks the brokers and
// combines their reports. Package api authorizes each Query on the broker that holds the data, and carries it there.
//
//	Client ──Query──▶ Cluster.Ask ──▶ api, on each broker ──▶ History, Connections, Refusals, coordinators, logs
//
//	messages.go     Query and Report, the bodies of the inter-broker call
//	client.go       Client: asking several brokers at once; traffic and clients
//	lag.go          Client.Groups: committed offsets joined with the leaders' positions
//	diagnose.go     why a group lags, as a pure function
//	stall.go        its rules that tell a stuck member from a busy one
//	records.go      Client.Search: one step of a search across the leaders
//	series.go       Series, and the bounded store of their samples
//	history.go      History: what is sampled
//	connections.go  the open connections
//	refusals.go     recently refused clients
//	nonces.go       telling a repeated form from a new one, on any broker
//
// # Invariants
//
//	V1  A Report holds only what its caller may see, and totals are sums of only that.
//	V2  A broker that is unreachable, slow or too old is Missing. Its values are Unknown, never zero.
//	V3  Memory is bounded: maxSeries series of an hour, maxRefusals refusals, and one entry for each connection.
//	V4  A diagnosis states only what the commits and positions show. If they allow several causes, it names none.
package observe
