//go:build clients

package clients

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/broker/internal/testsupport/freeport"
	"github.com/streambus/streambus/internal/child"
	"github.com/streambus/streambus/internal/testsupport/launch"
)

// testCluster is a cluster of three broker processes.
type testCluster struct {
	t       *testing.T
	members child.Cluster
	dirs    []string
	procs   []*launch.Process
	set     []string // additional settings of every broker
	// advertised has the address of a proxy in front of each broker, if there is one.
	advertised [3]string
	tap        *tap // if not nil, it is that proxy, and listens only while its broker runs
	tapped     [3]net.Listener
}

func startTestCluster(t *testing.T, set ...string) *testCluster {
	t.Helper()
	return startTappedCluster(t, nil, set...)
}

func startTappedCluster(t *testing.T, tap *tap, set ...string) *testCluster {
	t.Helper()
	c := &testCluster{t: t, members: child.NewCluster(freeport.Find(t, 6)), procs: make([]*launch.Process, 3), set: set, tap: tap}
	for i := range c.members {
		if tap != nil {
			c.advertised[i] = freeAddr(t)
		}
		c.dirs = append(c.dirs, t.TempDir())
		c.start(i)
	}
	return c
}

func (c *testCluster) start(i int) {
	set := append(c.members.Settings(c.members[i]), "offsets.topic.num.partitions=6")
	if c.advertised[i] != "" {
		set = append(set, "advertised.listeners=PLAINTEXT://"+c.advertised[i])
	}
	c.procs[i] = spawn(c.t, brokerCommand(c.t, c.dirs[i], append(set, c.set...)...))
	if c.tap != nil {
		c.tapped[i] = c.tap.listen(c.t, c.advertised[i], c.members[i].Client)
	}
}

// stop signals a broker and waits for it to exit.
func (c *testCluster) stop(i int, by syscall.Signal) {
	c.t.Helper()
	if !c.procs[i].Running() {
		c.t.Fatalf("broker %d has exited by itself", i+1)
	}
	c.procs[i].Signal(by)
	if _, err := c.procs[i].Wait(); err != nil {
		c.t.Fatal(err)
	}
	if c.tap != nil {
		c.tapped[i].Close()
	}
}

// awaitFullISR waits until all three brokers are registered and every partition has a full ISR.
func (c *testCluster) awaitFullISR(ctx context.Context, adm *kadm.Client) {
	c.t.Helper()
	began := time.Now()
	for {
		m, err := adm.Metadata(ctx)
		underReplicated := 0
		m.Topics.EachPartition(func(p kadm.PartitionDetail) {
			if len(p.ISR) < len(p.Replicas) || p.Leader < 0 {
				underReplicated++
			}
		})
		if err == nil && len(m.Brokers) == 3 && underReplicated == 0 {
			c.t.Logf("all replicas are in sync after %.1f s", time.Since(began).Seconds())
			return
		}
		select {
		case <-time.After(100 * time.Millisecond):
		case <-ctx.Done():
			c.t.Fatalf("%d partitions are under-replicated, with %d brokers: %v", underReplicated, len(m.Brokers), err)
		}
	}
}

// steady is a client that produces and consumes continuously while brokers stop and start.
type steady struct {
	name string
	cmd  func(ctx context.Context, t *testing.T, addresses, topic string) *exec.Cmd // nil: franz-go, in this process
	// signaled for each second with progress
	progress chan struct{}
	input    io.Closer
	verdict  chan string // the client's final verdict
}

var steadyClients = []*steady{
	{name: "franz-go"},
	{name: "Java 3.9", cmd: steadyJava("kafka-3")},
	{name: "Java 4.4", cmd: steadyJava("kafka-4")},
	{name: "librdkafka", cmd: steadyPython("confluent")},
	{name: "kafka-python", cmd: steadyPython("kafka-python")},
	{name: "kafkajs", cmd: func(ctx context.Context, t *testing.T, addresses, topic string) *exec.Cmd {
		cmd := exec.CommandContext(ctx, "node", filepath.Join("node", "steady.js"), addresses, topic)
		cmd.Env = append(os.Environ(), "NODE_PATH="+filepath.Join(requireJars(t, "node"), "node_modules"),
			"KAFKAJS_NO_PARTITIONER_WARNING=1")
		return cmd
	}},
	{name: "Sarama", cmd: func(ctx context.Context, t *testing.T, addresses, topic string) *exec.Cmd {
		return exec.CommandContext(ctx, buildSarama(t, "steady"), addresses, topic)
	}},
}

// buildSarama builds one of the programs in the sarama directory, and returns its path.
func buildSarama(t *testing.T, name string) string {
	program := filepath.Join(t.TempDir(), name)
	build := exec.Command("go", "build", "-o", program, "./"+name)
	build.Dir = "sarama"
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build Sarama's program: %v\n%s", err, out)
	}
	return program
}

func steadyJava(name string) func(context.Context, *testing.T, string, string) *exec.Cmd {
	return func(ctx context.Context, t *testing.T, addresses, topic string) *exec.Cmd {
		jars := requireJars(t, name)
		classes, err := compileJava(ctx, jars, "Steady.java")
		if err != nil {
			t.Fatal(err)
		}
		args := jvm(jars, "Steady", addresses, topic)
		args[1] += ":" + classes
		for i, a := range args {
			args[i] = strings.Replace(a, "defaultLogLevel=error", "defaultLogLevel=warn", 1) // show the errors that it retried
		}
		return exec.CommandContext(ctx, "java", args...)
	}
}

func steadyPython(library string) func(context.Context, *testing.T, string, string) *exec.Cmd {
	return func(ctx context.Context, t *testing.T, addresses, topic string) *exec.Cmd {
		return exec.CommandContext(ctx, filepath.Join(requireJars(t, "python"), "bin", "python"), "-B",
			filepath.Join("python", "steady.py"), library, addresses, topic)
	}
}

func (s *steady) start(ctx context.Context, t *testing.T, addresses, topic string) {
	t.Helper()
	s.progress, s.verdict = make(chan struct{}, 1), make(chan string, 1)
	if s.cmd == nil {
		over, in := io.Pipe()
		s.input = in
		// ends when its input closes or ctx ends
		go func() { s.verdict <- s.franz(ctx, over, strings.Split(addresses, ","), topic) }()
		return
	}
	cmd := s.cmd(ctx, t, addresses, topic)
	in, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	var errs launch.Log
	s.input, cmd.Stderr = in, &errs
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	go func() { // ends with the program, which ends with ctx
		last := ""
		for lines := bufio.NewScanner(out); lines.Scan(); {
			if last = lines.Text(); last == "on" {
				s.signalProgress()
			}
		}
		if err := cmd.Wait(); err != nil || last != "pass" {
			last = fmt.Sprintf("%s: %v\n%s", last, err, errs.String())
		}
		s.verdict <- last
	}()
}

func (s *steady) signalProgress() {
	select {
	case s.progress <- struct{}{}:
	default:
	}
}

// franz runs the same workload as the external programs, with franz-go.
func (s *steady) franz(ctx context.Context, over io.Reader, seeds []string, topic string) string {
	var mu sync.Mutex
	var errs []error
	acked, read := map[string]bool{}, map[string]bool{}
	note := func(err error, in map[string]bool, value []byte) {
		mu.Lock()
		defer mu.Unlock()
		if err != nil {
			errs = append(errs, err)
		} else {
			in[string(value)] = true
		}
	}
	cl, err := kgo.NewClient(kgo.SeedBrokers(seeds...), kgo.DefaultProduceTopic(topic), kgo.ConsumeTopics(topic), kgo.ConsumerGroup(topic))
	if err != nil {
		return err.Error()
	}
	var running sync.WaitGroup
	running.Go(func() {
		for {
			fetches := cl.PollFetches(ctx)
			if fetches.IsClientClosed() || ctx.Err() != nil {
				return
			}
			fetches.EachError(func(_ string, _ int32, err error) {
				// franz-go reports a dial error if it asks the killed broker for the coordinator twice, and then
				// recovers.
				if dial := (*net.OpError)(nil); !errors.As(err, &dial) || dial.Op != "dial" {
					note(err, nil, nil)
				}
			})
			fetches.EachRecord(func(r *kgo.Record) { note(nil, read, r.Value) })
		}
	})
	ended := make(chan struct{})
	go func() {
		_, _ = io.Copy(io.Discard, over)
		close(ended)
	}()
	clock := time.NewTicker(20 * time.Millisecond)
	defer clock.Stop()
	acks, reads := 0, 0
	whole := func() bool { // every acknowledged record was consumed
		mu.Lock()
		defer mu.Unlock()
		for v := range acked {
			if !read[v] {
				return false
			}
		}
		return true
	}
	for i, open := 0, true; open && ctx.Err() == nil; i++ {
		select {
		case <-clock.C:
		case <-ended:
			open = false
			continue
		}
		cl.Produce(ctx, kgo.StringRecord(fmt.Sprint(i)), func(r *kgo.Record, err error) { note(err, acked, r.Value) })
		mu.Lock()
		if i%50 == 49 && len(acked) > acks && len(read) > reads {
			s.signalProgress()
			acks, reads = len(acked), len(read)
		}
		mu.Unlock()
	}
	note(cl.Flush(ctx), map[string]bool{}, nil)
	for !whole() && ctx.Err() == nil {
		<-clock.C
	}
	cl.Close()
	running.Wait()
	if err := errors.Join(errs...); err != nil || !whole() {
		return fmt.Sprintf("fail\t%v, all read: %t", err, whole())
	}
	return "pass"
}

// awaitProgress waits until the client produces and consumes again, ignoring earlier progress.
func (s *steady) awaitProgress(ctx context.Context) error {
	select {
	case <-s.progress:
	default:
	}
	for range 2 { // the first signal may be for the second in which it stalled
		select {
		case <-s.progress:
		case last := <-s.verdict:
			s.verdict <- last
			return errors.New("the client exited")
		case <-ctx.Done():
			return errors.New("the client makes no progress")
		}
	}
	return nil
}

// TestFailover runs group members with default settings that produce and consume while one broker is killed and another
// is shut down. No client may report an error or lose a record.
func TestFailover(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 2*rowLimit)
	defer cancel()
	c := startTestCluster(t)
	addresses := strings.Join(c.members.Clients(), ",")
	cl, err := kgo.NewClient(kgo.SeedBrokers(c.members.Clients()...), kgo.MetadataMinAge(50*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	adm := kadm.NewClient(cl)
	c.awaitFullISR(ctx, adm) // the cluster has formed
	for i := range steadyClients {
		if _, err := adm.CreateTopic(ctx, 3, 3, nil, fmt.Sprint("steady-", i)); err != nil {
			t.Fatal(err)
		}
	}
	for i, s := range steadyClients {
		s.start(ctx, t, addresses, fmt.Sprint("steady-", i))
	}
	step := func(what string) {
		t.Helper()
		began := time.Now()
		var all sync.WaitGroup
		for _, s := range steadyClients {
			all.Go(func() {
				if err := s.awaitProgress(ctx); err != nil {
					t.Errorf("%s, %s: %v", s.name, what, err)
				}
				t.Logf("%s: %s resumed after %.1f s", what, s.name, time.Since(began).Seconds())
			})
		}
		all.Wait()
	}
	step("at the start")
	c.stop(0, syscall.SIGKILL)
	step("a broker is killed")
	c.start(0)
	c.awaitFullISR(ctx, adm)
	c.stop(1, syscall.SIGTERM)
	step("another broker is shut down")
	c.start(1)
	c.awaitFullISR(ctx, adm)
	for _, s := range steadyClients {
		s.input.Close()
	}
	for _, s := range steadyClients {
		began := time.Now()
		if said := <-s.verdict; said != "pass" {
			t.Errorf("%s: %s", s.name, said)
		}
		t.Logf("%s exited after %.1f s more", s.name, time.Since(began).Seconds())
	}
}
