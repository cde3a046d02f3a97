package bench

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/streambus/streambus/bench/bare"
	"github.com/streambus/streambus/bench/internal/harness"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/tools/testenv"
)

var (
	prebuilt = flag.String("program", "", "the broker to measure; by default it is built from this tree")
	round    = flag.Duration("round", time.Second, "duration of each side's measurement in an iteration")
	profile  = flag.String("profile", "", "write a profile of the broker under load to this file instead of measuring")
	kind     = flag.String("profile.kind", "profile", "what -profile writes: profile (CPU) or allocs")
	length   = flag.Int("profile.seconds", 10, "duration of -profile")
)

// program returns the broker to measure. Unless -program names one, the first call builds it, so that a benchmark
// always sees the latest edit.
func program(b *testing.B) string {
	b.Helper()
	if *prebuilt != "" {
		return *prebuilt
	}
	return testenv.Program(b, "streambus")
}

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
func stop() (err error) {
	for _, s := range running {
		err = errors.Join(err, s.Stop())
	}
	if scratch == "" {
		return err
	}
	return errors.Join(err, os.RemoveAll(scratch))
}

// check ends the benchmark if err is not nil.
func check(b *testing.B, err error) {
	b.Helper()
	if err != nil {
		b.Fatal(err)
	}
}

// server is a process under measurement.
type server struct {
	*harness.Process
	secure string // address of the TLS listener, in the format of harness.Dial, if any
	http   string // address of the HTTP listener, if any
}

// startServer starts a process in the scratch directory.
func startServer(b *testing.B, command harness.Command) *harness.Process {
	b.Helper()
	if scratch == "" {
		var err error
		scratch, err = os.MkdirTemp("", "streambus-bench-")
		check(b, err)
	}
	p, err := harness.Start(scratch, command)
	check(b, err)
	return p
}

// startDedicated starts a process that stops with the benchmark.
func startDedicated(b *testing.B, command harness.Command) *server {
	b.Helper()
	s := &server{Process: startServer(b, command)}
	b.Cleanup(func() { check(b, s.Stop()) })
	return s
}

func freeAddr(b *testing.B) string {
	b.Helper()
	addr, err := harness.FreeAddr()
	check(b, err)
	return addr
}

// run starts a new broker with this setup and waits until it is ready.
func (s setup) run(b *testing.B) *server {
	b.Helper()
	broker := &server{}
	broker.Process = startServer(b, func(dir, addr string) (*exec.Cmd, error) {
		var settings []string
		if *profile != "" {
			broker.http = freeAddr(b)
			settings = append(settings, "http.listeners=http://"+broker.http, "http.pprof.enable=true")
		}
		if s.durability == "page-cache" {
			settings = append(settings, harness.PageCache)
		}
		if s.tls {
			secure := freeAddr(b)
			broker.secure, settings = harness.OverTLS+secure, append(settings, tlsSettings(b, dir, addr, secure)...)
		}
		if s.files > 0 {
			settings = append(settings, fmt.Sprint("commit.log.files=", s.files))
		}
		cmd, err := harness.StreamBus(program(b), settings...)(dir, addr)
		if err == nil && s.io != "" {
			cmd.Args = append(cmd.Args, "--io", s.io)
		}
		return cmd, err
	})
	check(b, broker.AwaitReady(b.Context()))
	return broker
}

// settle produces until all commit log files exist. From then on the broker recycles them.
func (s *server) settle(b *testing.B) {
	b.Helper()
	const files, bytes = 4, 256 << 20 // commit.log.file.bytes
	createTopic(b, s.Addr, "settle", 1)
	fill(b, s.Addr, "settle", 1, 64, files*bytes)
	check(b, harness.DeleteTopic(s.Addr, "settle"))
}

// quiesce flushes the page cache's dirty data and resets the process's peak RSS.
func (s *server) quiesce(b *testing.B) {
	b.Helper()
	check(b, bare.Flush(scratch))
	check(b, s.ResetPeak())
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
		p := startServer(b, func(dir, addr string) (*exec.Cmd, error) {
			cmd := exec.Command(os.Args[0])
			cmd.Env = append(append(os.Environ(), sinkEnv+"="+dir, addrEnv+"="+addr), env...)
			return cmd, nil
		})
		running[none] = &server{Process: p}
		check(b, p.AwaitListener(b.Context(), p.Addr))
	}
	return running[none]
}

// peakMiB returns the process's peak RSS since quiesce.
func (s *server) peakMiB(b *testing.B) float64 {
	b.Helper()
	mib, err := s.PeakMiB()
	check(b, err)
	return mib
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
	var err error
	d.elapsed, d.cpu, err = s.server.Timed(func() error {
		d.Tally = s.work()
		return nil
	})
	check(b, err)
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

// createTopic creates a topic with one replica.
func createTopic(b *testing.B, addr, topic string, partitions int) {
	b.Helper()
	check(b, harness.CreateTopic(addr, harness.Topic{Name: topic, Partitions: partitions}))
}

// withTopic returns the broker for a setup, with a topic that is deleted after the benchmark.
func withTopic(b *testing.B, s setup, partitions int) *server {
	b.Helper()
	server := s.start(b)
	createTopic(b, server.Addr, topic, partitions)
	b.Cleanup(func() { check(b, harness.DeleteTopic(server.Addr, topic)) })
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
