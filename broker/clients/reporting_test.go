//go:build clients

package clients

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/broker/internal/testsupport/harness"
)

// burst tells a producer to send the records "NAME N" for consecutive N, 20 ms apart, to partition N modulo partitions. The
// producer is created if its name is new. If that ends in "-txn", the burst is a transaction.
//
// A program reads a burst's fields from a line of its input, and prints:
//
//	ack NAME N…     these records are delivered, or their transaction is committed
//	error NAME WHY  the application has got an error
//	done NAME       the burst has ended
type burst struct {
	name, topic              string
	partitions, first, count int
	keep                     bool // the producer stays open for another burst
}

func isTransactional(producer string) bool { return strings.HasSuffix(producer, "-txn") }

// reporters runs idempotent producers of Java, librdkafka and franz-go, and collects their delivery reports.
type reporters struct {
	t         *testing.T
	seeds     []string
	libraries map[string]func(burst)
	franz     sync.Map // *kgo.Client by name

	mu      sync.Mutex
	running map[string]bool
	acked   map[string][]int
	errs    map[string]string // the first of each producer
}

func startReporters(t *testing.T, seeds []string) *reporters {
	r := &reporters{t: t, seeds: seeds, running: map[string]bool{}, acked: map[string][]int{}, errs: map[string]string{}}
	jars, addresses := requireJars(t, "kafka-4"), strings.Join(seeds, ",")
	classes, err := compileJava(t.Context(), jars, "Reporting.java")
	harness.Must(t, err)
	java := jvm(jars, "Reporting", addresses)
	java[1] += ":" + classes
	r.libraries = map[string]func(burst){
		"java":       r.startProgram("java", java...),
		"librdkafka": r.startProgram(filepath.Join(requireJars(t, "python"), "bin", "python"), "-B", "python/reporting.py", addresses),
		"franz":      func(b burst) { go r.runFranz(b) },
	}
	t.Cleanup(func() {
		for _, c := range r.franz.Range {
			c.(*kgo.Client).Close()
		}
	})
	return r
}

// addKafkaJSAndSarama adds the libraries that the broker spares the retry of an unknown sequence.
func (r *reporters) addKafkaJSAndSarama() {
	addresses := strings.Join(r.seeds, ",")
	r.libraries["sarama"] = r.startProgram(buildSarama(r.t, "reporting"), addresses)
	r.libraries["kafkajs"] = r.startProgram("env", "NODE_PATH="+filepath.Join(requireJars(r.t, "node"), "node_modules"),
		"node", "node/reporting.js", addresses)
}

func (r *reporters) startProgram(name string, args ...string) func(burst) {
	cmd := exec.CommandContext(r.t.Context(), name, args...)
	cmd.Stderr, cmd.SysProcAttr = os.Stderr, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	in, err := cmd.StdinPipe()
	harness.Must(r.t, err)
	out, err := cmd.StdoutPipe()
	harness.Must(r.t, err)
	harness.Must(r.t, cmd.Start())
	r.t.Cleanup(func() { _ = cmd.Wait() }) // the context has killed it
	go func() {
		for lines := bufio.NewScanner(out); lines.Scan(); {
			r.report(lines.Text())
		}
	}()
	return func(b burst) {
		if _, err := fmt.Fprintln(in, b.name, b.topic, b.partitions, b.first, b.count, b.keep); err != nil {
			r.t.Errorf("%s has exited: %v", name, err)
		}
	}
}

// report takes one line of a program's output.
func (r *reporters) report(words ...any) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch f := strings.Fields(fmt.Sprintln(words...)); {
	case len(f) < 2:
	case f[0] == "ack":
		for _, number := range f[2:] {
			n, _ := strconv.Atoi(number)
			r.acked[f[1]] = append(r.acked[f[1]], n)
		}
	case f[0] == "error" && r.errs[f[1]] == "":
		r.errs[f[1]] = strings.Join(f[2:], " ")
	case f[0] == "done":
		delete(r.running, f[1])
	}
}

// send starts a burst in each library, whose name it puts before the producer's.
func (r *reporters) send(b burst) {
	name := b.name
	for library, start := range r.libraries {
		b.name = library + "-" + name
		r.mu.Lock()
		r.running[b.name] = true
		r.mu.Unlock()
		start(b)
	}
}

// busy returns the number of bursts that have not ended.
func (r *reporters) busy() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.running)
}

// await waits until all bursts have ended. The caller may then read the reports without the lock.
func (r *reporters) await(ctx context.Context) {
	r.t.Helper()
	for ; ; time.Sleep(20 * time.Millisecond) {
		r.mu.Lock()
		left, names := len(r.running), fmt.Sprint(r.running)
		r.mu.Unlock()
		if left == 0 {
			return
		}
		if ctx.Err() != nil {
			r.t.Fatalf("these producers are stuck: %s", names)
		}
	}
}

func (r *reporters) runFranz(b burst) {
	defer r.report("done", b.name)
	kept, _ := r.franz.LoadAndDelete(b.name)
	c, _ := kept.(*kgo.Client)
	if c == nil {
		options := []kgo.Opt{kgo.SeedBrokers(r.seeds...), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MetadataMinAge(250 * time.Millisecond)}
		if isTransactional(b.name) {
			options = append(options, kgo.TransactionalID(b.name))
		}
		var err error
		if c, err = kgo.NewClient(options...); err != nil {
			r.report("error", b.name, err)
			return
		}
	}
	if err := r.sendFranz(r.t.Context(), c, b); err != nil {
		r.report("error", b.name, err)
	}
	if b.keep {
		r.franz.Store(b.name, c)
	} else {
		c.Close()
	}
}

func (r *reporters) sendFranz(ctx context.Context, c *kgo.Client, b burst) error {
	transactional := isTransactional(b.name)
	if transactional {
		if err := c.BeginTransaction(); err != nil {
			return err
		}
	}
	var failed error
	ack := []any{"ack", b.name}
	var pending sync.WaitGroup
	for n := b.first; n < b.first+b.count; n++ {
		pending.Add(1)
		record := &kgo.Record{Topic: b.topic, Partition: int32(n % b.partitions), Value: fmt.Append(nil, b.name, " ", n)}
		c.Produce(ctx, record, func(_ *kgo.Record, err error) { // the client calls one at a time
			defer pending.Done()
			if err != nil {
				failed = err
			} else {
				ack = append(ack, n)
			}
		})
		time.Sleep(20 * time.Millisecond)
	}
	pending.Wait()
	if transactional {
		failed = errors.Join(failed, c.EndTransaction(ctx, kgo.TransactionEndTry(failed == nil)))
	}
	if failed == nil || !transactional {
		r.report(ack...)
	}
	return failed
}
