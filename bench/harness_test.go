package bench

import (
	"bufio"
	"encoding/binary"
	"flag"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/streambus/streambus/bench/bare"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/wire"
)

var (
	program = flag.String("program", "../bin/streambus", "the broker to measure (make build)")
	round   = flag.Duration("round", time.Second, "duration of each side's measurement in an iteration")
	profile = flag.String("profile", "", "write a profile of the broker under load to this file instead of measuring")
	kind    = flag.String("profile.kind", "profile", "what -profile writes: profile (CPU) or allocs")
	length  = flag.Int("profile.seconds", 10, "duration of -profile")
)

// setup is a benchmark's broker configuration. The zero value is the default configuration.
type setup struct {
	durability string // fsync (or "") or page-cache
	io         string // value of --io; "" is auto
	tls        bool   // add a TLS listener: server.secure
	files      int    // commit.log.files; 0 is the default
}

// start returns an idle broker with this setup. Benchmarks share it, because a new broker would zero-fill its commit
// log files during the measurement. The caller creates and deletes the topic.
func (s setup) start(b *testing.B) *server {
	b.Helper()
	if running[s] == nil {
		running[s] = s.run(b)
		if s.durability == "" {
			running[s].settle(b)
		}
	}
	if _, err := bare.FillCache(scratch, bare.LeaveFree); err != nil { // refill the memory that earlier benchmarks freed
		b.Fatal(err)
	}
	running[s].quiesce(b)
	return running[s]
}

// running holds the shared processes, which stop kills. The sink's key is {io: "none"}.
var (
	running = map[setup]*server{}
	scratch string // parent of their directories
)

// stop kills the shared processes and removes their data.
func stop() error {
	for _, s := range running {
		_ = s.cmd.Process.Kill()
		_ = s.cmd.Wait()
	}
	if scratch == "" {
		return nil
	}
	return os.RemoveAll(scratch)
}

// processDir creates a directory for one process.
func processDir(b *testing.B) string {
	b.Helper()
	var err error
	if scratch == "" {
		scratch, err = os.MkdirTemp("", "streambus-bench-")
	}
	dir := ""
	if err == nil {
		dir, err = os.MkdirTemp(scratch, "process-")
	}
	if err != nil {
		b.Fatal(err)
	}
	return dir
}

func (s setup) run(b *testing.B) *server {
	b.Helper()
	args := []string{"broker", "--data-dir", filepath.Join(processDir(b), "data"), "--set",
		"listeners=PLAINTEXT://127.0.0.1:0", "--set", "http.listeners="}
	if *profile != "" {
		args = append(args, "--set", "http.listeners=http://127.0.0.1:0", "--set", "http.pprof.enable=true")
	}
	if s.durability == "page-cache" {
		args = append(args, "--set", "log.flush.interval.messages="+strconv.Itoa(math.MaxInt64))
	}
	if s.io != "" {
		args = append(args, "--io", s.io)
	}
	if s.tls {
		args = append(args, tlsArgs(b)...)
	}
	if s.files > 0 {
		args = append(args, "--set", "commit.log.files="+strconv.Itoa(s.files))
	}
	return serve(b, exec.Command(*program, args...), "broker is ready")
}

// settle produces until all commit log files exist. From then on the broker recycles them.
func (s *server) settle(b *testing.B) {
	b.Helper()
	const files, bytes = 4, 256 << 20 // commit.log.file.bytes
	createTopic(b, s.addr, "settle", 1)
	fill(b, s.addr, "settle", 1, 64, files*bytes)
	deleteTopic(b, s.addr, "settle")
}

// quiesce flushes the page cache's dirty data and resets the process's peak RSS.
func (s *server) quiesce(b *testing.B) {
	b.Helper()
	if err := bare.Flush(scratch); err != nil {
		b.Fatal(err)
	}
	const peak = "5" // clear_refs, proc(5)
	if err := os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", s.cmd.Process.Pid), []byte(peak), 0); err != nil {
		b.Fatal(err)
	}
}

// server is a process under measurement.
type server struct {
	cmd  *exec.Cmd
	addr string

	secure string // address of the TLS listener, in dial's format, if any
	http   string // address of the HTTP listener, if any
}

var (
	ready          = regexp.MustCompile(`(?:listen=)?(127\.0\.0\.1:\d+)`)
	secondListener = regexp.MustCompile(`listen=[^ ,]+,(\S+)`)
	httpListener   = regexp.MustCompile(`http=(\S+)`)
)

// serve starts a process and waits for the output line that contains marker and its address.
func serve(b *testing.B, cmd *exec.Cmd, marker string) *server {
	b.Helper()
	out, in, err := os.Pipe()
	if err != nil {
		b.Fatal(err)
	}
	cmd.Stdout, cmd.Stderr = in, in
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		b.Fatalf("%v (make build)", err)
	}
	_ = in.Close()
	var output []string
	for lines := bufio.NewScanner(out); lines.Scan(); output = append(output, lines.Text()) {
		if m := ready.FindStringSubmatch(lines.Text()); m != nil && strings.Contains(lines.Text(), marker) {
			go func() { _, _ = io.Copy(io.Discard, out) }()
			s := &server{cmd: cmd, addr: m[1]}
			if second := secondListener.FindStringSubmatch(lines.Text()); second != nil {
				s.secure = overTLS + second[1]
			}
			if h := httpListener.FindStringSubmatch(strings.Join(output, " ")); h != nil {
				s.http = h[1]
			}
			return s
		}
	}
	_ = cmd.Wait()
	b.Fatalf("%s ended before it was ready: %s", cmd.Path, strings.Join(output, "; "))
	return nil
}

// startSink returns the baseline server of sink_test.go.
func startSink(b *testing.B) *server { return startSinkAs(b, setup{io: "none"}) }

// startKeeper returns a sink that retains its data instead of overwriting it.
func startKeeper(b *testing.B) *server {
	return startSinkAs(b, setup{io: "none", durability: "kept"}, keepEnv+"=yes")
}

func startSinkAs(b *testing.B, none setup, env ...string) *server {
	b.Helper()
	if running[none] == nil {
		cmd := exec.Command(os.Args[0])
		cmd.Env = append(append(os.Environ(), sinkEnv+"="+processDir(b)), env...)
		running[none] = serve(b, cmd, "")
	}
	return running[none]
}

// cpu returns the process's user and system CPU time (clock_getcpuclockid(3)).
func (s *server) cpu(b *testing.B) time.Duration {
	b.Helper()
	const scheduled = 2 // CPUCLOCK_SCHED
	var t unix.Timespec
	if err := unix.ClockGettime(^int32(s.cmd.Process.Pid)<<3|scheduled, &t); err != nil {
		b.Fatal(err)
	}
	return time.Duration(t.Nano())
}

// peakMiB returns the process's peak RSS since quiesce.
func (s *server) peakMiB(b *testing.B) float64 {
	b.Helper()
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", s.cmd.Process.Pid))
	if err != nil {
		b.Fatal(err)
	}
	_, after, _ := strings.Cut(string(status), "VmHWM:")
	kib, err := strconv.ParseFloat(strings.Fields(after)[0], 64)
	if err != nil {
		b.Fatal(err)
	}
	return kib / 1024
}

// side is the broker or the baseline in a comparison.
type side struct {
	server *server
	work   func() bare.Tally // one round
}

// roundResult is one side's result for one round.
type roundResult struct {
	bare.Tally
	elapsed, cpu time.Duration
}

func (s side) round(b *testing.B) (d roundResult) {
	cpu, begin := s.server.cpu(b), time.Now()
	d.Tally = s.work()
	d.elapsed, d.cpu = time.Since(begin), s.server.cpu(b)-cpu
	if d.Ops == 0 {
		b.Fatal("no operation completed in a round: increase BENCHTIME")
	}
	return d
}

func (d *roundResult) mbPerSecond() float64 { return float64(d.Bytes) / 1e6 / d.elapsed.Seconds() }
func (d *roundResult) cpuPerGB() float64    { return d.cpu.Seconds() / (float64(d.Bytes) / 1e9) }

// measure interleaves rounds of the broker and of the named baseline, after one warm-up round each. It reports medians
// over the rounds, and latency quantiles over all rounds combined.
func measure(b *testing.B, broker side, name string, other side, more func(s bare.Samples)) {
	b.Helper()
	broker.work()
	if *profile != "" {
		writeProfile(b, broker)
		return
	}
	other.work()
	s := bare.Samples{}
	var xs, ys bare.Histogram
	for b.Loop() {
		x, y := broker.round(b), other.round(b)
		s.Add("MB/s", x.mbPerSecond())
		s.Add("records/s", float64(x.Ops)/x.elapsed.Seconds())
		s.Add("CPU-s/GB", x.cpuPerGB())
		s.Add("CPU-s/Mrecord", x.cpu.Seconds()/(float64(x.Ops)/1e6))
		s.Add("cores", x.cpu.Seconds()/x.elapsed.Seconds())
		s.Add(name+"-MB/s", y.mbPerSecond())
		s.Add(name+"-CPU-s/GB", y.cpuPerGB())
		xs.Merge(&x.Latency)
		ys.Merge(&y.Latency)
		s.Add("x-"+name, x.mbPerSecond()/y.mbPerSecond())
		s.Add("x-"+name+"-CPU", x.cpuPerGB()/y.cpuPerGB())
		if x.Latency.Count() > 0 && y.Latency.Count() > 0 {
			s.Add("x-"+name+"-p50", bare.Ratio(x.Latency.Quantile(0.5), y.Latency.Quantile(0.5)))
			s.Add("x-"+name+"-p99", bare.Ratio(x.Latency.Quantile(0.99), y.Latency.Quantile(0.99)))
		}
		if more != nil {
			more(s)
		}
	}
	s.Quantiles("", &xs)
	s.Quantiles(name+"-", &ys)
	s.Report(b.ReportMetric)
	b.ReportMetric(broker.server.peakMiB(b), "peak-RSS-MiB")
	b.ReportMetric(0, "ns/op") // meaningless for a round
}

// writeProfile keeps the broker under load while it is profiled.
func writeProfile(b *testing.B, broker side) {
	b.Helper()
	profiled := make(chan error, 1)
	go func() {
		resp, err := http.Get(fmt.Sprintf("http://%s/debug/pprof/%s?seconds=%d", broker.server.http, *kind, *length))
		if err != nil {
			profiled <- err
			return
		}
		defer func() { _ = resp.Body.Close() }()
		body, err := io.ReadAll(resp.Body)
		if err == nil && resp.StatusCode != http.StatusOK {
			err = fmt.Errorf("%s: %s", resp.Status, body)
		}
		if err == nil {
			err = os.WriteFile(*profile, body, 0o644)
		}
		profiled <- err
	}()
	for {
		select {
		case err := <-profiled:
			if err != nil {
				b.Fatal(err)
			}
			b.SkipNow() // the profiler would distort the results
		default:
			broker.work()
		}
	}
}

// call sends a request on a new connection and reads the response.
func call(b *testing.B, addr string, version int16, req, resp wire.Message) {
	b.Helper()
	c, err := net.Dial("tcp", addr)
	if err != nil {
		b.Fatal(err)
	}
	defer func() { _ = c.Close() }()
	if _, err := c.Write(wire.AppendRequestFrame(nil,
		wire.RequestHeader{Key: req.Key(), Version: version, ClientID: "bench", HasClientID: true}, req)); err != nil {
		b.Fatal(err)
	}
	body, err := readFrame(c, nil)
	if err == nil {
		_, body, err = wire.DecodeResponseHeader(body, req.Key(), version)
	}
	if err == nil {
		err = wire.Decode(resp, version, body)
	}
	if err != nil {
		b.Fatal(err)
	}
}

// readFrame reads one frame, reusing buf if it is large enough, and returns its body.
func readFrame(r io.Reader, buf []byte) ([]byte, error) {
	var size [4]byte
	if _, err := io.ReadFull(r, size[:]); err != nil {
		return buf, err
	}
	n := int(binary.BigEndian.Uint32(size[:]))
	buf = slices.Grow(buf[:0], n)[:n]
	_, err := io.ReadFull(r, buf)
	return buf, err
}

// createTopic creates a topic with one replica.
func createTopic(b *testing.B, addr, topic string, partitions int) {
	b.Helper()
	var resp wire.CreateTopicsResponse
	call(b, addr, 5, &wire.CreateTopicsRequest{TimeoutMs: 30_000, Topics: []wire.CreateTopicsRequestTopic{
		{Name: topic, NumPartitions: int32(partitions), ReplicationFactor: 1}}}, &resp)
	if resp.Topics[0].ErrorCode != wire.CodeNone {
		b.Fatal(resp)
	}
}

func deleteTopic(b *testing.B, addr, topic string) {
	b.Helper()
	var resp wire.DeleteTopicsResponse
	call(b, addr, 4, &wire.DeleteTopicsRequest{TimeoutMs: 30_000, TopicNames: []string{topic}}, &resp)
	if resp.Topics[0].ErrorCode != wire.CodeNone {
		b.Fatal(resp)
	}
}

// withTopic returns the broker for a setup, with a topic that is deleted after the benchmark.
func withTopic(b *testing.B, s setup, partitions int) *server {
	b.Helper()
	server := s.start(b)
	createTopic(b, server.addr, topic, partitions)
	b.Cleanup(func() { deleteTopic(b, server.addr, topic) })
	return server
}

// batchOf returns a batch of values that are half random, so they compress by about half.
func batchOf(records, bytes int) batch.Batch {
	var out batch.Builder
	for range records {
		out.Add(time.UnixMilli(1), nil, value(bytes))
	}
	return out.Batch()
}

// values returns 4,096 distinct values, enough that none repeats within a codec's window.
func values(bytes int) [][]byte {
	out := make([][]byte, 4<<10)
	for i := range out {
		out[i] = value(bytes)
	}
	return out
}

// value returns a value that is half random bytes and half zeros.
func value(bytes int) []byte {
	v := make([]byte, bytes)
	copy(v, bare.Payload(bytes/2))
	return v
}

func size(bytes int) string {
	if bytes < 1<<10 {
		return fmt.Sprintf("%dB", bytes)
	}
	return fmt.Sprintf("%dKiB", bytes>>10)
}
