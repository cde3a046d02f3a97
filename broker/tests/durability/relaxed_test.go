package durability

import (
	"strings"
	"testing"

	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/engine/disk"
)

func TestRelaxedTopicsAreNamed(t *testing.T) {
	t.Parallel()
	const set = "http.listeners=http://127.0.0.1:0"
	dir := t.TempDir() // The start line of a broker on tmpfs warns of that instead.
	b := harness.Start(t, dir, set)
	b.CreateTopic("copied", "flush.messages=9223372036854775807")
	b.CreateTopic("clicks", "flush.messages=1000")
	b.CreateTopic("timed", "flush.messages=9223372036854775807", "flush.ms=1000")
	b.Stop()
	b = harness.Start(t, dir, set)
	notices := func() string {
		overview, err := harness.Connect(t, b.Endpoint).Overview(harness.Context(t))
		harness.Must(t, err)
		return strings.Join(overview.Notices, "\n")
	}

	if !disk.InMemory(dir) {
		b.WantLog("flush.messages relaxes that for clicks, timed")
	}
	if got := notices(); !strings.Contains(got, "relaxes the durability of clicks, timed,") {
		t.Errorf("the notices are %q, want one that names clicks and timed", got)
	}
	if _, body := harness.HTTPGet(t, b.HTTPAddr(), "/readyz"); strings.Contains(body, "clicks") {
		t.Errorf("/readyz names a topic: %s", body)
	}

	harness.Must(t, b.AlterTopic("clicks", "flush.messages=1"))
	harness.Must(t, b.AlterTopic("timed", "flush.messages=1"))
	if got := notices(); got != "" {
		t.Errorf("the notices are %q, although all topics flush", got)
	}
}
