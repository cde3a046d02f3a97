package operations

import (
	"io"
	"net/http"
	"regexp"
	"testing"

	"github.com/streambus/streambus/broker/internal/testsupport/harness"
)

// OpenMetrics reserves the names of a family's samples, and strict parsers reject a scrape in which two families share one.
func TestOpenMetricsNamesDoNotClash(t *testing.T) {
	t.Parallel()
	b := harness.Start(t, harness.MemDir(t), "http.listeners=http://127.0.0.1:0")
	b.CreateTopic("orders")
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+b.HTTPAddr().String()+"/metrics", nil)
	harness.Must(t, err)
	req.Header.Set("Accept", "application/openmetrics-text;version=1.0.0")
	req.Close = true
	resp, err := http.DefaultClient.Do(req)
	harness.Must(t, err)
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	harness.Must(t, err)
	suffixes := map[string][]string{"counter": {"_total", "_created"}, "summary": {"_count", "_sum", "_created"},
		"histogram": {"_bucket", "_count", "_sum", "_created"}}
	taken := map[string]bool{}
	for _, family := range regexp.MustCompile(`(?m)^# TYPE (\w+) (\w+)$`).FindAllStringSubmatch(string(body), -1) {
		for _, suffix := range append(suffixes[family[2]], "") {
			if taken[family[1]+suffix] {
				t.Errorf("two families have the name %s", family[1]+suffix)
			}
			taken[family[1]+suffix] = true
		}
	}
	if !taken["go_memstats_alloc_bytes"] || !taken["go_memstats_alloc_bytes_total"] {
		t.Error("a released series is missing")
	}
}
