package httpd

import (
	"compress/gzip"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
)

func noMetrics(func(*dto.MetricFamily) bool) error { return nil }

// sampleMetrics returns a registry, and its metrics in parts of one series.
func sampleMetrics() (*prometheus.Registry, Metrics) {
	r := prometheus.NewRegistry()
	gauges := prometheus.NewGaugeVec(prometheus.GaugeOpts{Name: "a", Help: "Two\nlines."}, []string{"x"})
	counters := prometheus.NewCounterVec(prometheus.CounterOpts{Name: "b_total", Help: "B."}, []string{"x"})
	r.MustRegister(gauges, counters)
	for i := range 3 {
		gauges.WithLabelValues("\"\n# " + strconv.Itoa(i)).Set(float64(i))
		counters.WithLabelValues(strconv.Itoa(i)).Add(1e9)
	}
	return r, func(yield func(*dto.MetricFamily) bool) error {
		all, err := r.Gather()
		for _, f := range all {
			for part := range slices.Chunk(f.Metric, 1) {
				if !yield(&dto.MetricFamily{Name: f.Name, Help: f.Help, Type: f.Type, Metric: part}) {
					return err
				}
			}
		}
		return err
	}
}

// scrape returns the headers and the text of a response.
func scrape(t *testing.T, h http.Handler, target, accept, encoding string) string {
	t.Helper()
	r, w := httptest.NewRequest("GET", target, nil), httptest.NewRecorder()
	r.Header.Set("Accept", accept)
	r.Header.Set("Accept-Encoding", encoding)
	h.ServeHTTP(w, r)
	var text strings.Builder
	var body io.Reader = w.Body
	err := w.Header().Write(&text)
	if w.Header().Get("Content-Encoding") == "gzip" {
		if body, err = gzip.NewReader(body); err != nil {
			t.Fatal(err)
		}
	}
	if format := expfmt.Format(w.Header().Get("Content-Type")); format.FormatType() == expfmt.TypeProtoDelim {
		for d := expfmt.NewDecoder(body, format); err == nil; {
			var f dto.MetricFamily
			err = d.Decode(&f)
			for _, m := range f.Metric {
				text.WriteString(f.GetName() + m.String())
			}
		}
	} else {
		_, err = io.Copy(&text, body)
	}
	if err != nil && !errors.Is(err, io.EOF) {
		t.Fatal(err)
	}
	return text.String()
}

func TestScrapesEqualThoseOfPromhttp(t *testing.T) {
	registry, parts := sampleMetrics()
	ours := newScraper(parts, slog.New(slog.DiscardHandler))
	theirs := promhttp.HandlerFor(registry, promhttp.HandlerOpts{EnableOpenMetrics: true})
	for _, accept := range []string{"", "*/*", "application/openmetrics-text;version=1.0.0,text/plain;version=0.0.4;q=0.5",
		"application/vnd.google.protobuf;proto=io.prometheus.client.MetricFamily;encoding=delimited"} {
		for _, encoding := range []string{"", "gzip", "deflate, gzip;q=0.5", "gzip; q=0", "identity"} {
			for _, target := range []string{"/", "/?name[]=b_total"} {
				if got, want := scrape(t, ours, target, accept, encoding), scrape(t, theirs, target, accept, encoding); got != want {
					t.Errorf("%s as %q, %q:\n%s\nwant:\n%s", target, accept, encoding, got, want)
				}
			}
		}
	}
}

// goneClient is a response whose writes fail.
type goneClient struct {
	*httptest.ResponseRecorder
	writes int
}

func (c *goneClient) Write([]byte) (int, error) {
	c.writes++
	return 0, io.ErrClosedPipe
}

func TestScrapeLogsOnlyTheBrokersErrors(t *testing.T) {
	var log strings.Builder
	logger := slog.New(slog.NewTextHandler(&log, nil))
	_, parts := sampleMetrics()
	gone := &goneClient{ResponseRecorder: httptest.NewRecorder()}
	newScraper(parts, logger).ServeHTTP(gone, httptest.NewRequest("GET", "/", nil))
	if gone.writes != 1 || log.Len() > 0 {
		t.Errorf("an abandoned scrape has made %d writes, and logged %q", gone.writes, &log)
	}
	failing := func(yield func(*dto.MetricFamily) bool) error { return errors.Join(parts(yield), errors.New("broken")) }
	if got := scrape(t, newScraper(failing, logger), "/", "", ""); !strings.Contains(got, "b_total{") || !strings.Contains(log.String(), "broken") {
		t.Errorf("a collector that fails gives %q, and logs %q", got, &log)
	}
}

func TestConcurrentScrapesAreLimited(t *testing.T) {
	var s scraper
	var codes []int
	start := func() {
		w := httptest.NewRecorder()
		s.ServeHTTP(w, httptest.NewRequest("GET", "/", nil))
		codes = append(codes, w.Code)
	}
	s = newScraper(func(func(*dto.MetricFamily) bool) error { start(); return nil }, slog.New(slog.DiscardHandler))
	start()
	start()
	if want := slices.Repeat([]int{503, 200, 200, 200, 200}, 2); !slices.Equal(codes, want) {
		t.Errorf("nested scrapes end with %v", codes)
	}
}
