package checks

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"time"

	"github.com/streambus/streambus/internal/humanize"
)

// checklist checks the operational preparations for a test: monitoring, a baseline and a rollback plan.
func checklist(ctx context.Context, o Options) []Result {
	var all []Result
	urls := o.Metrics
	if len(urls) == 0 && o.Checklist {
		for _, b := range o.Brokers {
			urls = append(urls, "http://"+net.JoinHostPort(host(b), "9644")+"/metrics")
		}
	}
	for _, u := range urls {
		all = append(all, monitoring(ctx, u))
	}
	if o.Baseline != "" {
		all = append(all, baseline(o.Baseline))
	}
	if o.Rollback != "" || o.Checklist {
		all = append(all, rollback(o.Rollback))
	}
	return all
}

func monitoring(ctx context.Context, url string) Result {
	r := newCheck("metrics at "+url, "HTTP 200")
	n, err := get(ctx, url)
	if err != nil {
		return r.judged(err.Error(), false,
			"pass the broker's metrics URL with --metrics; in production, scrape it with Prometheus (deploy/prometheus.yml)")
	}
	return r.judged(humanize.Bytes(n), true, "")
}

// get fetches url, reading at most 64 MiB, and returns the body's size.
func get(ctx context.Context, url string) (n int64, err error) {
	const maxBytes = 64 << 20
	q, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return 0, err
	}
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: connectTimeout}
	a, err := client.Do(q)
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, a.Body.Close()) }()
	if a.StatusCode != http.StatusOK {
		return 0, fmt.Errorf("status %s", a.Status)
	}
	return io.Copy(io.Discard, io.LimitReader(a.Body, maxBytes))
}

func baseline(dir string) Result {
	r := newCheck("baseline on record", "results in "+dir)
	files, err := filepath.Glob(filepath.Join(dir, "*.txt"))
	if err != nil || len(files) == 0 {
		return r.judged("none", false, "record a baseline before making changes: make benchmark-baseline")
	}
	return r.judged(fmt.Sprintf("%d files, latest %s", len(files), filepath.Base(files[len(files)-1])), true, "")
}

func rollback(file string) Result {
	const advice = "document how to stop the test and roll back, and pass the file with --rollback-plan FILE"
	r := newCheck("rollback plan", "a file that describes the rollback")
	st, err := os.Stat(file)
	switch {
	case file == "":
		return r.judged("none given", false, advice)
	case err != nil:
		return r.judged(err.Error(), false, advice)
	case st.IsDir() || st.Size() == 0:
		return r.judged(file+" is empty", false, advice)
	}
	return r.judged(fmt.Sprintf("%s, modified %s", file, st.ModTime().Format(time.DateOnly)), true, "")
}
