// Package httpd runs the broker's two HTTP listeners. Serve is for liveness, readiness and metrics. It is read-only,
// exposes no records, and knows the broker only through a Source.
//
//	/healthz         200 unless the disk has failed (a full disk is healthy); never waits for another broker
//	/readyz          200 when the broker serves requests, else 503; the JSON body has the state and any problems
//	/metrics         metrics of StreamBus, the Go runtime and the process
//	/metrics/kafka   metrics under the names of Kafka's usual exporters
//	/debug/pprof/    Go profiles, if Options.Pprof is set
//
// If a Token or client certificates are configured, every route but the probes requires one of them, and the probes
// give unauthenticated clients no details.
//
// The server starts before recovery and stops last, so that probes can observe startup and shutdown.
//
// ServeWeb is for the console and the schema registry. It has no sessions: each request carries its credentials, and
// handlers get the client from CallerOf. Package web lists its invariants (W3 to W5, W8).
//
// # Invariants
//
//	H1  Probes share no lock, goroutine or memory budget with Kafka requests, so they never queue behind them.
//	H2  Clients can hold at most maxConns connections, each for a bounded time.
//	H3  On loopback, a request for another host name is rejected, which defeats DNS rebinding. Off loopback, the
//	    name must pass Options.Hosts. No response allows cross-origin access.
//	H4  http.DefaultServeMux is not used, because net/http/pprof registers itself there.
//	H5  Close returns after all of the package's goroutines have exited.
package httpd
