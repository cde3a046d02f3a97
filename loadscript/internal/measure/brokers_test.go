package measure

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/streambus/streambus/loadscript/internal/report"
)

func TestBrokersByMetrics(t *testing.T) {
	t.Parallel()
	var received atomic.Int64
	var silent atomic.Bool
	received.Store(1000)
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/metrics" || silent.Load() {
			http.NotFound(w, r)
			return
		}
		fmt.Fprintf(w, "# HELP go_goroutines Number of goroutines.\n# TYPE go_goroutines gauge\ngo_goroutines 42\n"+
			"streambus_received_bytes_total %d\nstreambus_sent_bytes_total{from=\"memory\"} 10\nstreambus_sent_bytes_total{from=\"file\"} 2.5e+03\n"+
			"process_cpu_seconds_total 3.5\nprocess_resident_memory_bytes 1.048576e+06\nprocess_open_fds 17\n"+
			"odd{text=\"a } b\"} 1\nnonsense\n", received.Load())
		received.Add(1000)
	}))
	defer srv.Close()
	const gone = "127.0.0.1:1"
	pids := func() map[int32]int { return map[int32]int{1: os.Getppid(), 2: 1 << 30} }
	b := newBrokerSampler(pids, map[int32]string{3: strings.TrimPrefix(srv.URL, "http://"), 9: gone})
	defer b.close()
	b.http.Timeout = time.Minute // so that a busy machine does not cause a timeout
	b.sample()
	b.scrape(t.Context())
	rows := b.sample()
	if len(rows) != 4 || rows[2].ID != 3 || rows[2].NetIn != -1 || rows[2].Goroutines != 42 || rows[2].RSS != 1<<20 || rows[2].FDs != 17 {
		t.Fatalf("first rows %+v", rows)
	}
	b.scrape(t.Context())
	rows = b.sample()
	if r := rows[2]; r.NetIn <= 0 || r.NetOut != 0 || r.CPU != 0 {
		t.Errorf("second row %+v: want bytes received, none sent and no time used", r)
	}
	if own := rows[0]; own.CPU < 0 || own.RSS < 1<<20 || own.FDs < 0 || own.Goroutines != -1 {
		t.Errorf("our parent process: %+v", own)
	}
	for _, r := range []report.Broker{rows[1], rows[3]} {
		if r.CPU != -1 || r.RSS != -1 || r.NetIn != -1 || r.Goroutines != -1 {
			t.Errorf("an unobservable broker: %+v", r)
		}
	}
	if totalCPU(rows) != -1 || totalCPU(rows[2:3]) != 0 || totalCPU(nil) != -1 {
		t.Errorf("busy: %v, %v, %v", totalCPU(rows), totalCPU(rows[2:3]), totalCPU(nil))
	}
	silent.Store(true)
	b.scrape(t.Context())
	if r := b.sample()[2]; r.NetIn != -1 {
		t.Errorf("without a response: %+v, want no rate", r)
	}
	silent.Store(false)
	b.scrape(t.Context())
	if r := b.sample()[2]; r.NetIn <= 0 {
		t.Errorf("when it responds again: %+v, want the rate since its last response", r)
	}
	received.Store(0) // restarted
	b.scrape(t.Context())
	if r := b.sample()[2]; r.NetIn != -1 {
		t.Errorf("after a restart: %+v, want no rate", r)
	}
}
