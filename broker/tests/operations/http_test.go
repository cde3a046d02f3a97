package operations

import (
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/streambus/streambus/broker"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/testsupport/freeport"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/wire"
	"github.com/twmb/franz-go/pkg/kgo"
)

func TestHealthAndReadiness(t *testing.T) {
	t.Parallel()
	b := harness.Start(t, harness.MemDir(t), harness.AnyHTTP)
	if code, body := harness.HTTPGet(t, b.HTTPAddr(), "/healthz"); code != 200 || body != "ok\n" {
		t.Errorf("healthz: %d %q", code, body)
	}
	code, body := harness.HTTPGet(t, b.HTTPAddr(), "/readyz")
	var r struct {
		Ready   bool
		State   string
		Reasons []struct{ Code, Message string }
	}
	if err := json.Unmarshal([]byte(body), &r); err != nil || code != 200 || !r.Ready || r.State != "ready" || len(r.Reasons) != 0 {
		t.Errorf("readyz: %d %s, %v", code, body, err)
	}
	if code, _ := harness.HTTPGet(t, b.HTTPAddr(), "/debug/pprof/"); code != 404 {
		t.Errorf("pprof is off: status %d", code)
	}
	if code, _ := harness.HTTPGet(t, harness.Start(t, harness.MemDir(t), harness.AnyHTTP, "http.pprof.enable=true").HTTPAddr(),
		"/debug/pprof/heap"); code != 200 {
		t.Errorf("pprof is on: status %d", code)
	}
}

// After a failed write, the broker is neither healthy nor ready.
func TestFailedDiskIsReported(t *testing.T) {
	t.Parallel()
	var broken atomic.Bool
	fs := disk.Inject(disk.NewMem(), func(op disk.Op, _ string) error {
		if broken.Load() && op == "sync" {
			return harness.ErrInjected
		}
		return nil
	})
	b := harness.StartWith(t, broker.Options{FS: fs}, "/data", harness.AnyHTTP)
	c := harness.Dial(t, b.Endpoint)
	c.CreateTopic("a", 1)
	broken.Store(true)
	var lost wire.ProduceResponse
	c.Call(9, harness.ProduceRequest("a", 0, harness.Batch(-1, 0, 0, "lost")),
		&lost)
	if lost.Topics[0].Partitions[0].ErrorCode != wire.CodeKafkaStorageError {
		t.Errorf("%+v", lost)
	}
	if code, body := harness.HTTPGet(t, b.HTTPAddr(), "/healthz"); code != 503 || !strings.Contains(body, "restart") {
		t.Errorf("healthz: %d %q", code, body)
	}
	if code, body := harness.HTTPGet(t, b.HTTPAddr(), "/readyz"); code != 503 || !strings.Contains(body, "disk_failed") {
		t.Errorf("readyz: %d %q", code, body)
	}
	if _, m := harness.HTTPGet(t, b.HTTPAddr(), "/metrics"); harness.Sample(t, m, "streambus_disk_failed") != "1" {
		t.Error("the metrics do not say so")
	}
}

// The HTTP listener starts before the data directory is opened, and reports the recovery.
func TestReadyOnlyAfterRecovery(t *testing.T) {
	t.Parallel()
	hold, held := make(chan struct{}), make(chan struct{}, 1000)
	fs := disk.Inject(disk.NewMem(), func(op disk.Op, _ string) error {
		if op == "readdir" {
			select {
			case held <- struct{}{}:
			default:
			}
			<-hold
		}
		return nil
	})
	port := freeport.Find(t, 1)[0]
	set := append(append([]string{}, harness.SmallDisk...), "listeners=PLAINTEXT://127.0.0.1:0",
		fmt.Sprintf("http.listeners=http://127.0.0.1:%d", port))
	c, err := config.Load(config.Sources{DataDir: "/data", Set: set})
	if err != nil {
		t.Fatal(err)
	}
	started := make(chan *broker.Broker, 1)
	go func() { // ends when hold is closed; waited for below
		b, err := broker.New(t.Context(), broker.Options{Config: c, FS: fs, Logger: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Error(err)
		}
		started <- b
	}()
	select {
	case <-held:
	case <-started:
		t.Fatal("the broker started without reading its directory")
	}
	addr := &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: port}
	code, body := harness.HTTPGet(t, addr, "/readyz")
	if code != 503 || !strings.Contains(body, `"recovering"`) || !strings.Contains(body, "group_commits_replayed") {
		t.Errorf("readyz during recovery: %d %s", code, body)
	}
	if code, _ := harness.HTTPGet(t, addr, "/healthz"); code != 200 {
		t.Errorf("healthz during recovery: %d", code)
	}
	if _, m := harness.HTTPGet(t, addr, "/metrics"); harness.Sample(t, m, `streambus_up_state{state="recovering"}`) != "1" {
		t.Error("the metrics do not say that it recovers")
	}
	close(hold)
	b := <-started
	if b == nil {
		return
	}
	if code, body := harness.HTTPGet(t, addr, "/readyz"); code != 200 {
		t.Errorf("readyz after recovery: %d %s", code, body)
	}
	if err := b.Close(); err != nil {
		t.Error(err)
	}
	if conn, err := net.Dial("tcp", addr.String()); err == nil {
		conn.Close()
		t.Error("HTTP is served after Close")
	}
}

// Scrapes during shutdown get complete responses or none, and do not disturb the shutdown.
func TestScrapesDuringClose(t *testing.T) {
	t.Parallel()
	b := harness.Start(t, harness.MemDir(t), harness.AnyHTTP)
	c := b.Client(kgo.DefaultProduceTopic("a"), kgo.AllowAutoTopicCreation())
	if err := c.ProduceSync(t.Context(), kgo.StringRecord("x")).FirstErr(); err != nil {
		t.Fatal(err)
	}
	scraped, first := make(chan int), make(chan struct{})
	go func() { // ends when HTTP does; waited for below
		n := 0
		for ; ; n++ {
			path := []string{"/metrics", "/metrics/kafka", "/readyz"}[n%3]
			resp, err := http.Get("http://" + b.HTTPAddr().String() + path)
			if err != nil {
				break
			}
			body, err := io.ReadAll(resp.Body)
			resp.Body.Close()
			if err == nil && path != "/readyz" && (resp.StatusCode != 200 || strings.Contains(string(body), "BUG")) {
				t.Errorf("%s: %d\n%.500s", path, resp.StatusCode, body)
			}
			if n == 3 {
				close(first)
			}
		}
		http.DefaultClient.CloseIdleConnections()
		scraped <- n
	}()
	select {
	case <-first:
	case n := <-scraped:
		t.Fatalf("HTTP has ended after %d scrapes", n)
	}
	if err := b.Close(); err != nil {
		t.Error(err)
	}
	if n := <-scraped; n < 4 {
		t.Errorf("%d scrapes", n)
	}
}
