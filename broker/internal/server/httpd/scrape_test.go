package httpd

import (
	"context"
	"errors"
	"log/slog"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// slowCollector is a collector that takes a while, and may fail.
type slowCollector struct {
	takes time.Duration
	err   error
}

var slowDesc = prometheus.NewDesc("slow", "", nil, nil)

func (slowCollector) Describe(chan<- *prometheus.Desc) {}

func (c slowCollector) Collect(out chan<- prometheus.Metric) {
	time.Sleep(c.takes)
	if out <- prometheus.MustNewConstMetric(slowDesc, prometheus.GaugeValue, 1); c.err != nil {
		out <- prometheus.NewInvalidMetric(slowDesc, c.err)
	}
}

func TestScrapeLogsOnlyTheBrokersErrors(t *testing.T) {
	for _, x := range []struct {
		name      string
		collector slowCollector
		abandoned bool
		lines     int
	}{
		{"an abandoned scrape", slowCollector{takes: time.Second}, true, 0},
		{"a timeout", slowCollector{takes: 2 * scrapeTimeout}, false, 0},
		{"a collector that fails", slowCollector{err: errors.New("broken")}, false, 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			var log strings.Builder
			registry := prometheus.NewRegistry()
			registry.MustRegister(x.collector)
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			if x.abandoned {
				cancel()
			}
			h := metrics(Options{Logger: slog.New(slog.NewTextHandler(&log, nil))}, registry)
			h.ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, "GET", "/metrics", nil))
			time.Sleep(3 * scrapeTimeout)
			synctest.Wait()
			if strings.Count(log.String(), "level=ERROR") != x.lines {
				t.Errorf("%s: want %d errors in the log:\n%s", x.name, x.lines, &log)
			}
		})
	}
}
