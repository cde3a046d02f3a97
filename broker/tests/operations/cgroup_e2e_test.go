//go:build e2e

package operations

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/testsupport/freeport"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/internal/child"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/streambus/streambus/wire"
)

const cgroupLimit = 256 << 20

// cgroup is the directory of a memory cgroup, of version 1 or 2.
type cgroup string

// newCgroup creates a cgroup with cgroupLimit near that of this process, or skips the test.
func newCgroup(t *testing.T) cgroup {
	t.Helper()
	own, _ := os.ReadFile("/proc/self/cgroup") // without it, the test is skipped below
	const root = "/sys/fs/cgroup"
	parent, limitFile := root, "memory.max"
	for line := range strings.Lines(string(own)) {
		f := strings.SplitN(strings.TrimSpace(line), ":", 3)
		if slices.Contains(strings.Split(f[1], ","), "memory") {
			parent, limitFile = filepath.Join(root, "memory", f[2]), "memory.limit_in_bytes"
			break
		} else if f[1] == "" {
			parent = filepath.Join(root, f[2])
		}
	}
	for limitFile == "memory.max" && len(parent) > len(root) { // in v2, a cgroup with processes passes no controller down
		if passed, _ := os.ReadFile(parent + "/cgroup.subtree_control"); strings.Contains(string(passed), "memory") {
			break
		}
		parent = filepath.Dir(parent)
	}
	dir, err := os.MkdirTemp(parent, "streambus-test-")
	if err != nil {
		t.Skipf("cannot create a cgroup: %v (run as root)", err)
	}
	t.Cleanup(func() { testenv.Eventually(t, "the cgroup is removed", func() bool { return os.Remove(dir) == nil }) })
	limit, err := os.OpenFile(filepath.Join(dir, limitFile), os.O_WRONLY, 0)
	if err != nil {
		t.Skipf("the memory controller is not available: %v", err)
	}
	defer limit.Close()
	_, err = fmt.Fprint(limit, cgroupLimit)
	harness.Must(t, err)
	return cgroup(dir)
}

// spawn starts a broker in the cgroup.
func (g cgroup) spawn(t *testing.T, dir string, set ...string) *harness.Process {
	t.Helper()
	p := harness.SpawnCommand(t, g.command(t, dir, set...))
	p.WaitReady()
	return p
}

func (g cgroup) command(t *testing.T, dir string, set ...string) *exec.Cmd {
	broker := harness.BrokerCommand(t, dir, append(set, "listeners=PLAINTEXT://127.0.0.1:0")...)
	return exec.Command("sh", append([]string{"-c", `echo $$ >"$0/cgroup.procs" && exec "$@"`, string(g)}, broker.Args...)...)
}

// socketPeak is the most socket memory that a broker has counted, and that the kernel has charged to its cgroup. Only
// cgroup v2 charges it.
type socketPeak struct{ counted, charged float64 }

func (p *socketPeak) measure(t *testing.T, g cgroup, metrics net.Addr) {
	_, text := harness.HTTPGet(t, metrics, "/metrics")
	n, _ := strconv.ParseFloat(harness.Sample(t, text, "streambus_socket_memory_bytes"), 64)
	p.counted = max(p.counted, n)
	stat, err := os.ReadFile(string(g) + "/memory.stat")
	harness.Must(t, err)
	if m := regexp.MustCompile(`(?m)^sock (\d+)`).FindSubmatch(stat); m != nil {
		n, _ = strconv.ParseFloat(string(m[1]), 64)
		p.charged = max(p.charged, n)
	}
}

func (p *socketPeak) check(t *testing.T, most float64) {
	t.Logf("the broker counted %.0f MiB, and the kernel charged %.0f MiB", p.counted/(1<<20), p.charged/(1<<20))
	if max(p.counted, p.charged) > most {
		t.Fail()
	}
}

// anonymous returns the bytes that the kernel cannot reclaim without swap. Unlike the resident size, they include the
// pages that only a socket refers to.
func (g cgroup) anonymous(t *testing.T) (bytes int64) {
	t.Helper()
	stat, err := os.ReadFile(string(g) + "/memory.stat")
	harness.Must(t, err)
	for line := range strings.Lines(string(stat)) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), " ")
		switch n, _ := strconv.ParseInt(value, 10, 64); name {
		case "active_anon", "inactive_anon":
			bytes += n
		case "shmem": // a data directory on tmpfs
			bytes -= n
		}
	}
	if bytes <= 0 {
		t.Skipf("this kernel does not count the cgroup's memory:\n%s", stat)
	}
	return bytes
}

// Each consumer leaves one response unread, from a chunk of the large-batch cache that is then needed for new batches.
func TestPausedConsumersHoldBoundedMemory(t *testing.T) {
	g := newCgroup(t)
	p := g.spawn(t, t.TempDir(), "commit.log.file.bytes=16777216", "write.once.min.bytes=65536")
	active := harness.Dial(t, p.Endpoint)
	active.CreateTopic("t", 1)
	records, end, before := harness.Batch(batch.NoProducerID, 0, 0, strings.Repeat("v", 700_000)), int64(0), int64(0)
	for round := range 60 {
		for range 3 {
			active.Call(9, harness.ProduceRequest("t", 0, records), new(wire.ProduceResponse))
			for range 2 { // only what several consumers read is lent
				if code := active.FetchCode("t", end); code != wire.CodeNone {
					t.Fatal(code)
				}
			}
			end++
		}
		if round < 10 { // the cache fills
			before = g.anonymous(t)
		} else {
			harness.Dial(t, p.Endpoint).Send(11, harness.FetchRequest("t", 0, end-1))
		}
	}
	grown := g.anonymous(t) - before
	t.Logf("50 paused consumers hold %d MiB", grown>>20)
	if grown > cgroupLimit/8 {
		t.Fail()
	}
}

// Consumers stop reading, and then send requests that the broker does not read.
func TestStalledClientsHoldBoundedSocketMemory(t *testing.T) {
	g, address := newCgroup(t), &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: freeport.Find(t, 1)[0]}
	p := g.spawn(t, t.TempDir(), "http.listeners=http://"+address.String(), "queued.max.requests.per.connection=1")
	harness.Dial(t, p.Endpoint).CreateTopic("t", 1)
	request := harness.ProduceRequest("t", 0, harness.Batch(batch.NoProducerID, 0, 0, strings.Repeat("v", 900_000)))
	produce := func() {
		var resp wire.ProduceResponse
		harness.Dial(t, p.Endpoint).Call(9, request, &resp)
		if code := resp.Topics[0].Partitions[0].ErrorCode; code != wire.CodeNone {
			t.Fatal(code)
		}
	}
	var peak socketPeak
	measure := func() bool {
		peak.measure(t, g, address)
		return peak.counted > 0
	}
	produce()
	unread := make([]byte, 4<<20)
	for range 150 {
		c := harness.Dial(t, p.Endpoint)
		for range 10 {
			c.Send(11, harness.FetchRequest("t", 0, 0))
		}
		harness.Must(t, c.SetWriteDeadline(time.Now().Add(5*time.Millisecond)))
		_, _ = c.Conn.Write(unread) // It ends when the buffers are full.
		measure()
	}
	produce()
	testenv.Eventually(t, "the broker has measured its sockets", measure)
	peak.check(t, cgroupLimit/8*3)
}

func TestScrapesTakeBoundedMemory(t *testing.T) {
	g, address := newCgroup(t), child.Loopback(freeport.Find(t, 1)[0])
	p := g.spawn(t, testenv.MemDir(t), "http.listeners=http://"+address)
	c := harness.Dial(t, p.Endpoint)
	for i := range 30 {
		c.CreateTopic(fmt.Sprint(strings.Repeat("t", 200), i), 100)
	}
	before, peak := g.anonymous(t), int64(0)
	var scrapes sync.WaitGroup
	for _, path := range slices.Repeat([]string{"/metrics", "/metrics/kafka"}, 4) {
		scrapes.Go(func() {
			resp, err := (&http.Client{Transport: &http.Transport{DisableKeepAlives: true}}).Get("http://" + address + path)
			if err != nil {
				t.Error(err)
				return
			}
			defer resp.Body.Close()
			if n, err := io.Copy(io.Discard, resp.Body); err != nil || n < 3000*3*200 {
				t.Errorf("%s: %s, %d bytes: %v", path, resp.Status, n, err)
			}
		})
	}
	done := make(chan struct{})
	go func() { scrapes.Wait(); close(done) }()
	for running := true; running; peak = max(peak, g.anonymous(t)) {
		select {
		case <-done:
			running = false
		case <-time.After(10 * time.Millisecond):
		}
	}
	t.Logf("8 scrapes of 3,000 partitions take %d MiB", (peak-before)>>20)
	if peak-before > cgroupLimit/8 {
		t.Fail()
	}
}
