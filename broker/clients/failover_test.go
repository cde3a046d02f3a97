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

	"github.com/streambus/streambus/broker/internal/freeport"
	"github.com/streambus/streambus/tools/testenv"
)

// three are brokers of one cluster.
type three struct {
	t       *testing.T
	program string
	clients []string // addresses for them
	args    [][]string
	procs   []*peer
	cmds    []*exec.Cmd
}

func startThree(t *testing.T) *three {
	t.Helper()
	c := &three{t: t, program: testenv.Program(t, "streambus"), procs: make([]*peer, 3), cmds: make([]*exec.Cmd, 3)}
	ports := freeport.Find(t, 6)
	var servers []string
	for _, p := range ports[3:] {
		servers = append(servers, fmt.Sprint("127.0.0.1:", p))
	}
	for i := range 3 {
		c.clients = append(c.clients, fmt.Sprint("127.0.0.1:", ports[i]))
		args := []string{"broker", "--data-dir", t.TempDir()}
		for _, s := range []string{
			fmt.Sprint("node.id=", i+1), fmt.Sprintf("listeners=PLAINTEXT://%s,BROKERS://%s", c.clients[i], servers[i]),
			"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,BROKERS:PLAINTEXT", "inter.broker.listener.name=BROKERS",
			"controller.quorum.bootstrap.servers=" + strings.Join(servers, ","), "default.replication.factor=3", "min.insync.replicas=2",
			"commit.log.file.bytes=16777216", "commit.log.files=2", "log.reserve.bytes=0", "http.listeners=", "offsets.topic.num.partitions=6",
		} {
			args = append(args, "--set", s)
		}
		c.args = append(c.args, args)
		c.start(i)
	}
	t.Cleanup(func() {
		for _, p := range c.procs {
			if t.Failed() {
				t.Logf("%s has said last:\n%s", p.name, p.logs)
			}
		}
	})
	return c
}

func (c *three) start(i int) {
	c.procs[i] = &peer{name: fmt.Sprint("broker ", i+1), exited: make(chan struct{}), logs: &tail{}}
	c.cmds[i] = exec.Command(c.program, c.args[i]...)
	c.procs[i].spawn(c.t, c.cmds[i], func(string) {})
}

// end ends a broker by a signal, and waits for that.
func (c *three) end(i int, by syscall.Signal) {
	c.t.Helper()
	if err := c.cmds[i].Process.Signal(by); err != nil {
		c.t.Fatal(err)
	}
	<-c.procs[i].exited
}

// whole waits until all three have all that there is.
func (c *three) whole(ctx context.Context, adm *kadm.Client) {
	c.t.Helper()
	began := time.Now()
	for {
		m, err := adm.Metadata(ctx)
		lacking := 0
		m.Topics.EachPartition(func(p kadm.PartitionDetail) {
			if len(p.ISR) < len(p.Replicas) || p.Leader < 0 {
				lacking++
			}
		})
		if err == nil && len(m.Brokers) == 3 && lacking == 0 {
			c.t.Logf("all replicas are in sync after %.1f s", time.Since(began).Seconds())
			return
		}
		select {
		case <-time.After(100 * time.Millisecond):
		case <-ctx.Done():
			c.t.Fatalf("%d partitions lack a replica, there are %d brokers: %v\n%s", lacking, len(m.Brokers), err, c.procs[0].logs)
		}
	}
}

// steady is a client that writes and reads while brokers come and go.
type steady struct {
	name string
	cmd  func(ctx context.Context, t *testing.T, addresses, topic string) *exec.Cmd // nil: franz-go, in this process
	on   chan struct{}                                                              // gets a token for each second in which it did
	over io.Closer
	said chan string // what it thinks of it
}

var steadies = []*steady{
	{name: "franz-go"},
	{name: "Java 3.9", cmd: steadyJava("kafka-3")},
	{name: "Java 4.4", cmd: steadyJava("kafka-4")},
	{name: "librdkafka", cmd: steadyPython("confluent")},
	{name: "kafka-python", cmd: steadyPython("kafka-python")},
	{name: "kafkajs", cmd: func(ctx context.Context, t *testing.T, addresses, topic string) *exec.Cmd {
		cmd := exec.CommandContext(ctx, "node", filepath.Join("node", "steady.js"), addresses, topic)
		cmd.Env = append(os.Environ(), "NODE_PATH="+filepath.Join(requireJars(t, "node"), "node_modules"), "KAFKAJS_NO_PARTITIONER_WARNING=1")
		return cmd
	}},
	{name: "Sarama", cmd: func(ctx context.Context, t *testing.T, addresses, topic string) *exec.Cmd {
		program := filepath.Join(t.TempDir(), "steady")
		build := exec.Command("go", "build", "-o", program, "./steady")
		build.Dir = "sarama"
		if out, err := build.CombinedOutput(); err != nil {
			t.Fatalf("build Sarama's program: %v\n%s", err, out)
		}
		return exec.CommandContext(ctx, program, addresses, topic)
	}},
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
			args[i] = strings.Replace(a, "defaultLogLevel=error", "defaultLogLevel=warn", 1) // what it was told and tried again
		}
		return exec.CommandContext(ctx, "java", args...)
	}
}

func steadyPython(library string) func(context.Context, *testing.T, string, string) *exec.Cmd {
	return func(ctx context.Context, t *testing.T, addresses, topic string) *exec.Cmd {
		return exec.CommandContext(ctx, filepath.Join(requireJars(t, "python"), "bin", "python"), "-B", filepath.Join("python", "steady.py"), library, addresses, topic)
	}
}

func (s *steady) begin(ctx context.Context, t *testing.T, addresses, topic string) {
	t.Helper()
	s.on, s.said = make(chan struct{}, 1), make(chan string, 1)
	if s.cmd == nil {
		over, in := io.Pipe()
		s.over = in
		go func() { s.said <- s.franz(ctx, over, strings.Split(addresses, ","), topic) }() // ends with over, or ctx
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
	var errs tail
	s.over, cmd.Stderr = in, &errs
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	go func() { // ends with the program, which ends with ctx
		last := ""
		for lines := bufio.NewScanner(out); lines.Scan(); {
			if last = lines.Text(); last == "on" {
				s.isOn()
			}
		}
		if err := cmd.Wait(); err != nil || last != "pass" {
			last = fmt.Sprintf("%s: %v\n%s", last, err, errs.String())
		}
		s.said <- last
	}()
}

func (s *steady) isOn() {
	select {
	case s.on <- struct{}{}:
	default:
	}
}

// franz does what the programs do, with franz-go.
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
				// If it asks the killed broker twice for the group's coordinator, it says so, and goes on.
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
	whole := func() bool { // all that is acknowledged was read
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
			s.isOn()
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

// goesOn waits until the client writes and reads again. What it had to say until now does not count.
func (s *steady) goesOn(ctx context.Context) error {
	select {
	case <-s.on:
	default:
	}
	for range 2 { // the first may be of the second in which it stopped
		select {
		case <-s.on:
		case last := <-s.said:
			s.said <- last
			return errors.New("it has ended")
		case <-ctx.Done():
			return errors.New("it does not go on")
		}
	}
	return nil
}

// TestFailover has clients with their default settings write and read, as members of groups, while brokers are killed, and asked to stop. None may
// show its user an error, nor lose a record.
func TestFailover(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 2*rowLimit)
	defer cancel()
	c := startThree(t)
	addresses := strings.Join(c.clients, ",")
	cl, err := kgo.NewClient(kgo.SeedBrokers(c.clients...), kgo.MetadataMinAge(50*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	adm := kadm.NewClient(cl)
	c.whole(ctx, adm) // all have met
	for i := range steadies {
		if _, err := adm.CreateTopic(ctx, 3, 3, nil, fmt.Sprint("steady-", i)); err != nil {
			t.Fatal(err)
		}
	}
	for i, s := range steadies {
		s.begin(ctx, t, addresses, fmt.Sprint("steady-", i))
	}
	step := func(what string) {
		t.Helper()
		began := time.Now()
		var all sync.WaitGroup
		for _, s := range steadies {
			all.Go(func() {
				if err := s.goesOn(ctx); err != nil {
					t.Errorf("%s, %s: %v", s.name, what, err)
				}
				t.Logf("%s: %s goes on after %.1f s", what, s.name, time.Since(began).Seconds())
			})
		}
		all.Wait()
	}
	step("at first")
	c.end(0, syscall.SIGKILL)
	step("a broker is killed")
	c.start(0)
	c.whole(ctx, adm)
	c.end(1, syscall.SIGTERM)
	step("another one is asked to stop")
	c.start(1)
	c.whole(ctx, adm)
	for _, s := range steadies {
		s.over.Close()
	}
	for _, s := range steadies {
		began := time.Now()
		if said := <-s.said; said != "pass" {
			t.Errorf("%s: %s", s.name, said)
		}
		t.Logf("%s has ended after %.1f s more", s.name, time.Since(began).Seconds())
	}
}
