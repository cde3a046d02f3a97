package measure

import (
	"bufio"
	"context"
	"io"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/streambus/streambus/loadscript/internal/report"
)

// brokerSampler measures the broker processes once a second: local ones through procfs, and StreamBus brokers on any
// host through /metrics.
type brokerSampler struct {
	pids  func() map[int32]int // nil if no process is known
	addrs map[int32]string     // host:port of /metrics, by broker ID
	procs map[int32]*process
	http  http.Client

	mu       sync.Mutex
	latest   map[int32]scraped // guarded by mu; the last scrape, zero if it failed
	previous map[int32]scraped // guarded by mu; the last successful scrape before latest
}

// scraped holds the values of one /metrics response.
type scraped struct {
	at                   time.Time
	received, sent       float64 // bytes since the broker started
	cpu                  float64 // seconds
	rss, fds, goroutines float64
}

// Limits on the duration and the size of a /metrics response.
const (
	scrapeTimeout = 2 * time.Second
	scrapeBytes   = 16 << 20
)

func newBrokerSampler(pids func() map[int32]int, addrs map[int32]string) *brokerSampler {
	b := &brokerSampler{pids: pids, addrs: addrs, procs: map[int32]*process{}, latest: map[int32]scraped{}, previous: map[int32]scraped{}}
	b.http.Timeout = scrapeTimeout
	return b
}

// scrape requests every broker's /metrics once. It runs in its own goroutine, so that a hung broker does not delay the
// samples.
func (b *brokerSampler) scrape(ctx context.Context) {
	for id, addr := range b.addrs {
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+addr+"/metrics", nil)
		if err != nil {
			continue
		}
		var now scraped
		if resp, err := b.http.Do(req); err == nil {
			if resp.StatusCode == http.StatusOK {
				now = parseMetrics(io.LimitReader(resp.Body, scrapeBytes))
				now.at = time.Now()
			}
			_ = resp.Body.Close()
		}
		b.mu.Lock()
		if last := b.latest[id]; !last.at.IsZero() { // a failed scrape leaves a gap of one sample, not two
			b.previous[id] = last
		}
		b.latest[id] = now
		b.mu.Unlock()
	}
}

func (b *brokerSampler) close() { b.http.CloseIdleConnections() }

// parseMetrics extracts the values that loadscript reports from the Prometheus text format.
func parseMetrics(r io.Reader) (e scraped) {
	lines := bufio.NewScanner(r)
	lines.Buffer(nil, 1<<20)
	for lines.Scan() {
		name, value, ok := strings.Cut(lines.Text(), " ")
		if i := strings.LastIndexByte(lines.Text(), '}'); i >= 0 {
			name, value, ok = lines.Text()[:i+1], strings.TrimSpace(lines.Text()[i+1:]), true
		}
		if !ok || strings.HasPrefix(name, "#") {
			continue
		}
		name, _, _ = strings.Cut(name, "{")
		value, _, _ = strings.Cut(value, " ") // a timestamp may follow
		v, err := strconv.ParseFloat(value, 64)
		if err != nil {
			continue
		}
		switch name {
		case "streambus_received_bytes_total":
			e.received += v
		case "streambus_sent_bytes_total": // sum over all sources
			e.sent += v
		case "process_cpu_seconds_total":
			e.cpu = v
		case "process_resident_memory_bytes":
			e.rss = v
		case "process_open_fds":
			e.fds = v
		case "go_goroutines":
			e.goroutines = v
		}
	}
	return e
}

// sample returns one row for each known broker, sorted by ID.
func (b *brokerSampler) sample() (rows []report.Broker) {
	byID := map[int32]report.Broker{}
	unknown := report.Broker{CPU: -1, RSS: -1, DiskRead: -1, DiskWrite: -1, NetIn: -1, NetOut: -1, FDs: -1, Goroutines: -1}
	if b.pids != nil {
		for id, pid := range b.pids() {
			p := b.procs[id]
			if p == nil {
				p = &process{}
				b.procs[id] = p
			}
			u, row := p.sample(pid), unknown
			row.CPU, row.RSS, row.DiskRead, row.DiskWrite, row.FDs = u.cpu, u.rss, u.diskRead, u.diskWrite, u.fds
			row.PID = pid
			byID[id] = row
		}
	}
	b.mu.Lock()
	for id, now := range b.latest {
		row, ok := byID[id]
		if !ok {
			row = unknown
		}
		if !now.at.IsZero() {
			if now.goroutines > 0 { // 0: the response lacks the metric
				row.Goroutines = int64(now.goroutines)
			}
			if row.RSS < 0 && now.rss > 0 {
				row.RSS, row.FDs = int64(now.rss), int64(now.fds)
			}
			// A counter that decreased means that the broker restarted.
			if was := b.previous[id]; !was.at.IsZero() && now.at.After(was.at) && now.received >= was.received && now.sent >= was.sent {
				width := now.at.Sub(was.at).Seconds()
				row.NetIn, row.NetOut = (now.received-was.received)/width, (now.sent-was.sent)/width
				if row.CPU < 0 && now.cpu >= was.cpu {
					row.CPU = (now.cpu - was.cpu) / width
				}
			}
		}
		byID[id] = row
	}
	b.mu.Unlock()
	for _, id := range slices.Sorted(maps.Keys(byID)) {
		row := byID[id]
		row.ID = id
		rows = append(rows, row)
	}
	return rows
}

// totalCPU returns the cores used by all brokers together, or -1 if there are no brokers or a value is unknown.
func totalCPU(rows []report.Broker) float64 {
	if len(rows) == 0 {
		return -1
	}
	sum := 0.0
	for _, r := range rows {
		if r.CPU < 0 {
			return -1
		}
		sum += r.CPU
	}
	return sum
}
