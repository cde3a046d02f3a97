//go:build linux

package bench

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/streambus/streambus/bench/bare"
	"github.com/streambus/streambus/bench/internal/harness"
	"github.com/streambus/streambus/bench/support/benchrun"
	"github.com/streambus/streambus/broker"
	"github.com/streambus/streambus/tools/testenv"
)

const topic = "t"

var prebuilt = flag.String("program", "", "the broker program to measure; by default the broker is built from this tree")

// The servers keep their files in scratch, and those in running are shared by all benchmarks.
var (
	scratch string
	running = map[setup]*server{}
	certs   harness.Certificates
)

func TestMain(m *testing.M) {
	flag.DurationVar(&benchrun.Round, "round", 0, "run as a suite: an iteration is a round this long, beside a baseline")
	serveBareIfAsked()
	var err error
	if scratch, err = os.MkdirTemp("", "streambus-bench-"); err == nil {
		m.Run()
	}
	if err := errors.Join(err, stopShared(), os.RemoveAll(scratch)); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// stopShared stops the shared servers, and removes their data.
func stopShared() (err error) {
	for _, s := range running {
		err = errors.Join(err, s.stop())
	}
	clear(running)
	return err
}

var check = benchrun.Check

// program returns the broker to measure. Unless -program names one, the first call builds it, so that a benchmark
// always sees the latest edit.
func program(b testing.TB) string {
	b.Helper()
	if *prebuilt != "" {
		return *prebuilt
	}
	return testenv.Program(b, "streambus")
}

// setup is a benchmark's configuration. The zero value is the default configuration.
type setup struct {
	durability string // of the topic: fsync (or "") or page-cache
	io         string // disk.io; "" is auto
	tls        bool   // on every listener
	replicas   int    // if not 0, a cluster of that many brokers, all of which must acknowledge
}

// certificates returns the setup's certificates, if it has TLS.
func (c setup) certificates(b testing.TB) harness.Certificates {
	if !c.tls {
		return ""
	}
	if certs == "" {
		var err error
		certs, err = harness.NewCertificates(program(b), scratch)
		check(b, err)
	}
	return certs
}

// name returns a sub-benchmark's name: the setup around the formatted part.
func (c setup) name(format string, args ...any) string {
	name := "durability=" + cmp.Or(c.durability, "fsync") + "/" + fmt.Sprintf(format, args...)
	if c.io != "" {
		name += "/io=" + c.io
	}
	return name
}

// withTopic returns an idle broker with a topic, which is deleted with the scope. Benchmarks share the broker, so that it
// creates its commit log only once.
func (c setup) withTopic(s *benchrun.Scope, partitions int) *server {
	shared := setup{io: c.io, tls: c.tls, replicas: c.replicas}
	if shared != (setup{}) || partitions >= 1000 {
		testenv.Heavy(s.B)
	}
	if running[shared] == nil {
		running[shared] = shared.start(s)
		running[shared].settle(s)
	}
	t := harness.Topic{Name: topic, Partitions: partitions, ReplicationFactor: int16(c.replicas)}
	if c.durability == "page-cache" {
		t.Settings = []string{"flush.messages=" + harness.NeverFlush}
	}
	server := running[shared]
	check(s, harness.CreateTopic(server.Addr, t))
	s.Cleanup(func() { check(s, harness.DeleteTopic(server.Addr, topic)) })
	if benchrun.InSuite() {
		server.quiesce(s)
	}
	return server
}

// server is a broker under measurement.
type server struct {
	*harness.Process // the first of nodes; nil if the broker runs in this process
	nodes            []*harness.Process
	Addr             string
	stop             func() error
}

// start starts the brokers and waits until they are ready. A suite runs them as processes, whose CPU time and memory are
// their own. Otherwise a broker runs in this process, where -benchmem and the profiles of go test see it.
func (c setup) start(b testing.TB) *server {
	settings := append(c.certificates(b).Settings(c.replicas > 0), "disk.io="+cmp.Or(c.io, "auto"))
	if benchrun.InSuite() || *prebuilt != "" {
		return c.startProcesses(b, settings)
	}
	dir, err := os.MkdirTemp(scratch, "server-")
	check(b, err)
	addr := freeAddr(b)
	config, err := broker.LoadConfig(broker.ConfigSources{DataDir: filepath.Join(dir, "data"),
		Set: append(settings, "listeners=PLAINTEXT://"+addr, "http.listeners=")})
	check(b, err)
	embedded, err := broker.New(context.Background(), broker.Options{Config: config})
	check(b, err)
	return &server{Addr: c.certificates(b).Addr(addr), stop: embedded.Close}
}

func (c setup) startProcesses(b testing.TB, settings []string) *server {
	commands := []harness.Command{harness.StreamBus(program(b), settings...)}
	if c.replicas > 0 {
		var err error
		commands, err = harness.StreamBusCluster(program(b), c.replicas, append(settings, fmt.Sprint("min.insync.replicas=", c.replicas))...)
		check(b, err)
	}
	return c.startNodes(b, commands, slices.Repeat([]string{scratch}, len(commands)))
}

// startNodes runs each command under its directory, and waits until all are ready.
func (c setup) startNodes(b testing.TB, commands []harness.Command, dirs []string) *server {
	nodes, err := harness.StartAll(dirs, commands, c.certificates(b))
	check(b, err)
	check(b, harness.Each(nodes, func(p *harness.Process) error { return p.AwaitReady(b.Context()) }))
	stop := func() error { return harness.Each(nodes, (*harness.Process).Stop) }
	return &server{Process: nodes[0], nodes: nodes, Addr: nodes[0].Addr, stop: stop}
}

// startDedicated starts a process that stops with the benchmark.
func startDedicated(b testing.TB, command harness.Command) *server {
	p, err := harness.Start(scratch, command)
	check(b, err)
	s := &server{Process: p, Addr: p.Addr, stop: sync.OnceValue(p.Stop)}
	b.Cleanup(func() { check(b, s.stop()) })
	return s
}

func freeAddr(b testing.TB) string {
	addr, err := harness.FreeAddr()
	check(b, err)
	return addr
}

// settle produces a burst as large as a case's, so that the commit log has grown and no round of a suite pays for a new
// file. Outside a suite, that load would distort the profiles.
func (s *server) settle(b testing.TB) {
	if benchrun.InSuite() {
		t := harness.Topic{Name: topic, Partitions: 1}
		if len(s.nodes) > 1 {
			t.Replicas = []int32{1, 2, 3}[:len(s.nodes)] // the first broker must lead
		}
		check(b, harness.CreateTopic(s.Addr, t))
		fill(b, s.Addr, 1, 64, scaled(benchrun.DefaultSpace))
		check(b, harness.DeleteTopic(s.Addr, topic))
	}
}

// scaled returns a size of data, which -short reduces for a trial run.
func scaled(bytes int) int {
	if testing.Short() {
		return bytes / 64
	}
	return bytes
}

// quiesce backs the memory for the page cache, flushes dirty pages, and resets the process's peak RSS.
func (s *server) quiesce(b testing.TB) {
	check(b, errors.Join(bare.Fill(), bare.Flush(scratch), s.ResetPeak()))
}

// peakMiB returns the process's peak RSS since quiesce.
func (s *server) peakMiB(b testing.TB) float64 {
	mib, err := s.PeakMiB()
	check(b, err)
	return mib
}

// timed makes a load report the CPU time of the broker's process, if it has one.
func (s *server) timed(load benchrun.Load) benchrun.Load {
	if s.Process == nil {
		return load
	}
	return func(q *benchrun.Quota) (r bare.Run, err error) {
		_, cpu, err := s.Timed(func() error {
			r, err = load(q)
			return err
		})
		r.CPU = cpu
		return r, err
	}
}

// measured returns the case of a load on this broker. In a suite, it has the broker's peak memory and further figures.
func (s *server) measured(b testing.TB, load benchrun.Load, more ...func(bare.Samples)) benchrun.Case {
	if !benchrun.InSuite() {
		return benchrun.Case{Load: s.timed(load)}
	}
	return benchrun.Case{Load: s.timed(load), Figures: func(out bare.Samples, _ *bare.Run) {
		// The result is the peak of all rounds, not their median. The targets need it in MB.
		peak := slices.Max(append(out["peak-RSS-MiB"], s.peakMiB(b)))
		out["peak-RSS-MiB"], out["peak-RSS-MB"] = []float64{peak}, []float64{peak * (1 << 20) / 1e6}
		for _, add := range more {
			add(out)
		}
	}}
}

// single returns a load with one worker.
func single(work func(*benchrun.Quota, *bare.Tally) error) benchrun.Load {
	return func(q *benchrun.Quota) (bare.Run, error) {
		return bare.Round(0, 1, func(_ int, t *bare.Tally, _ *atomic.Bool) error { return work(q, t) })
	}
}

// connected returns a load with n workers, each on a connection of its own.
func connected(b testing.TB, addr string, n int, work func(i int, c *harness.Conn, q *benchrun.Quota, t *bare.Tally) error) benchrun.Load {
	conns := make([]*harness.Conn, n)
	for i := range conns {
		c, err := harness.Dial(addr)
		check(b, err)
		b.Cleanup(func() { _ = c.Close() }) // every response was read, or the load has failed
		conns[i] = c
	}
	return func(q *benchrun.Quota) (bare.Run, error) {
		return bare.Round(0, n, func(i int, t *bare.Tally, _ *atomic.Bool) error { return work(i, conns[i], q, t) })
	}
}

func size(bytes int) string {
	if bytes < 1<<10 {
		return fmt.Sprintf("%dB", bytes)
	}
	return fmt.Sprintf("%dKiB", bytes>>10)
}
