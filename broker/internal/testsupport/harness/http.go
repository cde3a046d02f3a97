package harness

import (
	"io"
	"net"
	"net/http"
	"regexp"
	"testing"
)

// AnyHTTP serves health and metrics on a free port.
const AnyHTTP = "http.listeners=http://127.0.0.1:0"

// HTTPGet sends a request to the broker's HTTP listener.
func HTTPGet(t *testing.T, addr net.Addr, path string) (code int, body string) {
	t.Helper()
	c := &http.Client{Timeout: Timeout, Transport: &http.Transport{DisableKeepAlives: true}}
	resp, err := c.Get("http://" + addr.String() + path)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode, string(b)
}

// Sample reads one sample, by its name and labels as they are printed.
func Sample(t *testing.T, metrics, sample string) string {
	t.Helper()
	m := regexp.MustCompile(`(?m)^` + regexp.QuoteMeta(sample) + ` (\S+)$`).FindStringSubmatch(metrics)
	if m == nil {
		t.Errorf("there is no %s", sample)
		return ""
	}
	return m[1]
}
