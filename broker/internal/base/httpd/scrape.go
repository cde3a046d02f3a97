package httpd

import (
	"bytes"
	"compress/gzip"
	"io"
	"log/slog"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
)

// Metrics gathers metrics, and passes their families to yield until it returns false. A large family comes in consecutive
// parts. An error means that some metrics are missing.
type Metrics = func(yield func(*dto.MetricFamily) bool) error

const (
	maxScrapes    = 4 // of each endpoint
	scrapeTimeout = 15 * time.Second
)

// scraper serves one endpoint. It sends each part at once, which promhttp cannot do.
type scraper struct {
	metrics Metrics
	slots   chan struct{}
	log     *slog.Logger
}

func newScraper(m Metrics, log *slog.Logger) scraper {
	return scraper{m, make(chan struct{}, maxScrapes), log}
}

// ServeHTTP implements http.Handler.
func (s scraper) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	select {
	case s.slots <- struct{}{}:
		defer func() { <-s.slots }()
	default:
		http.Error(w, strconv.Itoa(maxScrapes)+" scrapes are in progress; try again later", http.StatusServiceUnavailable)
		return
	}
	// A client that does not read loses its slot, even if profiles have raised the server's timeout.
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(scrapeTimeout)) // fails only if the client is gone
	out := familyWriter{to: w, format: expfmt.NegotiateAccept(r.Header, expfmt.DefaultOpenMetricsAcceptedFormats()...)}
	w.Header().Set("Content-Type", string(out.format))
	w.Header()["Vary"] = []string{"Accept", "Accept-Encoding"}
	if acceptsGzip(r) {
		w.Header().Set("Content-Encoding", "gzip")
		z, _ := gzip.NewWriterLevel(w, gzip.BestSpeed) // the level is valid
		defer z.Close()
		out.to = z
	}
	names, sending := r.URL.Query()["name[]"], true
	err := s.metrics(func(f *dto.MetricFamily) bool {
		if len(names) == 0 || slices.Contains(names, f.GetName()) {
			sending = out.write(f, s.log)
		}
		return sending
	})
	if err != nil {
		s.log.Error("cannot gather some metrics", "err", err)
	}
	if sending && out.format.FormatType() == expfmt.TypeOpenMetrics {
		_, _ = expfmt.FinalizeOpenMetrics(out.to) // fails only if the client is gone
	}
}

func acceptsGzip(r *http.Request) bool {
	for coding := range strings.SplitSeq(strings.Join(r.Header.Values("Accept-Encoding"), ","), ",") {
		name, weight, _ := strings.Cut(strings.ReplaceAll(coding, " ", ""), ";q=")
		if q, err := strconv.ParseFloat(weight, 64); name == "gzip" {
			return err != nil || q > 0
		}
	}
	return false
}

// familyWriter encodes the parts of metric families.
type familyWriter struct {
	to     io.Writer
	format expfmt.Format
	last   string // the name of the previous part
	buf    bytes.Buffer
}

// write reports whether the client still reads.
func (w *familyWriter) write(f *dto.MetricFamily, log *slog.Logger) bool {
	w.buf.Reset()
	if f.GetName() == clashingCounter && w.format.FormatType() == expfmt.TypeOpenMetrics {
		f = untyped(f)
	}
	if err := expfmt.NewEncoder(&w.buf, w.format).Encode(f); err != nil {
		log.Error("cannot encode a metric", "name", f.GetName(), "err", err)
		return true
	}
	b := w.buf.Bytes()
	if t := w.format.FormatType(); f.GetName() == w.last && (t == expfmt.TypeTextPlain || t == expfmt.TypeOpenMetrics) {
		for bytes.HasPrefix(b, []byte("# ")) { // a family has its HELP and TYPE once
			_, b, _ = bytes.Cut(b, []byte("\n"))
		}
	}
	w.last = f.GetName()
	_, err := w.to.Write(b)
	return err == nil
}

// clashingCounter is a metric of the Go runtime. OpenMetrics names a counter's family without "_total", and a gauge has that name
// already, so strict parsers would reject the whole scrape. Without a type, the series keeps its name and is a family of its own.
const clashingCounter = "go_memstats_alloc_bytes_total"

func untyped(counter *dto.MetricFamily) *dto.MetricFamily {
	f := &dto.MetricFamily{Name: counter.Name, Help: counter.Help, Type: dto.MetricType_UNTYPED.Enum()}
	for _, m := range counter.Metric {
		f.Metric = append(f.Metric, &dto.Metric{Label: m.Label, Untyped: &dto.Untyped{Value: new(m.GetCounter().GetValue())}})
	}
	return f
}
