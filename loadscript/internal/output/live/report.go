package live

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/streambus/streambus/loadscript/internal/output"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// Report serves the HTML report of a running test. GET / returns the current page, whose script then receives each later
// one from GET /events, as server-sent events. A page that polled would miss the verdict, because loadscript exits then.
type Report struct {
	server  *Server
	current atomic.Pointer[revision]
	closing chan struct{}

	mu      sync.Mutex
	latest  *report.Results // guarded by mu, as is repeats
	repeats report.Repeats  // zero for a single run
}

// revision is one state of the report.
type revision struct {
	page     func() (string, error) // renders once, and only if a browser asks
	replaced chan struct{}
}

// ServeReport listens on a loopback port (0 takes a free one), and serves first until Publish replaces it.
func ServeReport(port uint16, first *report.Results) (_ *Report, err error) {
	r := &Report{closing: make(chan struct{})}
	r.Publish(first)
	mux := http.NewServeMux()
	mux.HandleFunc("GET /{$}", r.servePage)
	mux.HandleFunc("GET /events", r.serveEvents)
	r.server, err = listen(fmt.Sprintf("127.0.0.1:%d", port), localOnly(mux))
	if err != nil {
		return nil, err
	}
	return r, nil
}

// URL returns the page's address.
func (r *Report) URL() string { return "http://" + r.server.Addr + "/" }

// Publish replaces the results, which must not change afterwards. It never blocks: a slow browser skips revisions. It
// does nothing on a nil Report.
func (r *Report) Publish(res *report.Results) {
	if r == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.latest = res
	if r.repeats.Total > 0 && !res.Partial {
		r.repeats.Finished = append(r.repeats.Finished, res.Verdict)
	}
	r.show()
}

// Repeat announces that the page is for several runs. It has no verdict until the caller passes the command's exit code
// to finish. It does nothing on a nil Report.
func (r *Report) Repeat(runs int) (finish func(plan.ExitCode)) {
	if r == nil {
		return func(plan.ExitCode) {}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.repeats.Total = runs
	return func(code plan.ExitCode) {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.repeats.Done, r.repeats.Code = true, code
		r.show()
	}
}

// show makes the latest results the current revision. The caller holds mu.
func (r *Report) show() {
	res := r.latest
	if r.repeats.Total > 0 {
		res = r.repeats.Apply(res)
	}
	old := r.current.Swap(&revision{replaced: make(chan struct{}), page: sync.OnceValues(func() (string, error) {
		var page strings.Builder
		err := output.WriteLivePage(&page, res)
		return page.String(), err
	})})
	if old != nil {
		close(old.replaced)
	}
}

// Close sends the last results to the open pages and stops the server.
func (r *Report) Close() error {
	// Rendering must not use up the time that the server allows for sending. The handlers report its error.
	_, _ = r.current.Load().page()
	close(r.closing)
	return r.server.Close()
}

// localOnly refuses other host names, so that a website cannot read the report through DNS rebinding. It accepts any
// port, since an SSH tunnel may change that.
func localOnly(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if host := (&url.URL{Host: req.Host}).Hostname(); !slices.Contains([]string{"127.0.0.1", "::1", "localhost"}, host) {
			http.Error(w, "unknown host name: open the live report at 127.0.0.1 or localhost", http.StatusForbidden)
			return
		}
		w.Header().Set("Cache-Control", "no-store")
		next.ServeHTTP(w, req)
	})
}

func (r *Report) servePage(w http.ResponseWriter, _ *http.Request) {
	page, err := r.current.Load().page()
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	_, _ = io.WriteString(w, page) // the browser may have left
}

// serveEvents sends each page as a JSON string, and the event "end" after the last one.
func (r *Report) serveEvents(w http.ResponseWriter, req *http.Request) {
	w.Header().Set("Content-Type", "text/event-stream")
	for {
		sent := r.current.Load()
		page, err := sent.page()
		if err != nil {
			return // the page shows that it is disconnected, and a reload shows the error
		}
		quoted, _ := json.Marshal(page) // a string always encodes
		fmt.Fprintf(w, "data: %s\n\n", quoted)
		if err := http.NewResponseController(w).Flush(); err != nil {
			return
		}
		select {
		case <-req.Context().Done():
			return
		case <-sent.replaced:
		case <-r.closing:
			if r.current.Load() == sent {
				fmt.Fprint(w, "event: end\ndata:\n\n")
				return
			}
		}
	}
}
