// Package httpd is the broker's HTTP listener: is it alive, may it be sent traffic, what are its numbers. It has nothing to change
// anything with, shows no record, and does not know what a broker is: it asks a Source.
//
//	/healthz         200 while the process is alive and its disk has not failed, full or not; asks no other broker, and never waits for one
//	/readyz          200 when the broker serves; else 503; JSON with the state, and what is wrong, either way
//	/metrics         StreamBus's own metrics, the Go runtime's and the process's
//	/metrics/kafka   the names of Kafka's usual exporters
//	/debug/pprof/    Go's profiles, only where Options.Pprof says so
//
// Where there is a Token, or somebody is known by a certificate, all but the probes ask for one of them, and those say nothing but yes or no without.
//
// It is open before recovery begins and until everything else is closed, so that probes see both.
//
// # Invariants
//
//	H1  Probes queue behind nothing of the Kafka listener's: no lock, goroutine or budget is shared with requests.
//	H2  Whoever connects can take maxConns connections and no more, each for bounded time.
//	H3  On loopback, a request for another host's name is refused: a web page whose name was pointed at 127.0.0.1 (DNS rebinding)
//	    reads nothing. Nothing is sent that allows other origins.
//	    Elsewhere names are those of the certificate.
//	H4  http.DefaultServeMux is not used: net/http/pprof registers itself there.
//	H5  Close returns when every goroutine of the package has.
package httpd
