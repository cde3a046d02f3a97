//go:build clients

package clients

import (
	"bufio"
	"context"
	"fmt"
	"maps"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/tools/testenv"
)

// movingProducers are those of TestSwitches, as LIBRARY-TOPIC. Each value begins with its producer's name.
var movingProducers = []string{"java-events", "java-ledger", "librdkafka-events", "librdkafka-ledger", "franz-events", "franz-ledger"}

// outcomes is what the producers have reported, in lines of these forms:
//
//	ack VALUE…         the records are acknowledged, or their transaction's commit is
//	abort VALUE…       their transaction is not committed
//	error VALUE WHY    the outcome is unknown
//	restart NAME WHY   the producer was unusable, and a new one continues
type outcomes struct {
	t *testing.T

	mu             sync.Mutex
	acked, aborted map[string]bool
	acks, restarts map[string]int // by producer
}

func (o *outcomes) add(line string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	kind, rest, _ := strings.Cut(line, " ")
	words := strings.Fields(rest)
	switch kind {
	case "ack":
		for _, value := range words {
			o.acked[value] = true
			o.acks[value[:strings.LastIndex(value, "-")]]++
		}
	case "abort":
		for _, value := range words {
			o.aborted[value] = true
		}
	case "restart":
		o.restarts[words[0]]++
		o.t.Logf("%.250s", line)
	}
}

// await waits until each producer has had n more records acknowledged.
func (o *outcomes) await(n int) {
	o.t.Helper()
	counts := func() map[string]int {
		o.mu.Lock()
		defer o.mu.Unlock()
		return maps.Clone(o.acks)
	}
	before := counts()
	for _, name := range movingProducers {
		testenv.Eventually(o.t, name+" progresses", func() bool { return counts()[name] >= before[name]+n })
	}
}

// startProducers runs movingProducers until stop is called, which returns when they have reported everything.
func startProducers(t *testing.T, addresses []string) (o *outcomes, stop func()) {
	o = &outcomes{t: t, acked: map[string]bool{}, aborted: map[string]bool{}, acks: map[string]int{}, restarts: map[string]int{}}
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	stop = func() {
		cancel()
		running.Wait()
	}
	t.Cleanup(stop)

	jars, joined := requireJars(t, "kafka-4"), strings.Join(addresses, ",")
	classes, err := compileJava(ctx, jars, "Moving.java")
	if err != nil {
		t.Fatal(err)
	}
	java := jvm(jars, "Moving", joined, "java")
	java[1] += ":" + classes
	python := filepath.Join(requireJars(t, "python"), "bin", "python")
	for _, cmd := range []*exec.Cmd{
		exec.CommandContext(ctx, "java", java...),
		exec.CommandContext(ctx, python, "-B", filepath.Join("python", "moving.py"), joined, "librdkafka"),
	} {
		cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
		out, err := cmd.StdoutPipe()
		if err == nil {
			err = cmd.Start()
		}
		if err != nil {
			t.Fatal(err)
		}
		running.Go(func() {
			lines := bufio.NewReader(out)
			for line, err := lines.ReadString('\n'); err == nil; line, err = lines.ReadString('\n') {
				o.add(strings.TrimSpace(line))
			}
			if err := cmd.Wait(); ctx.Err() == nil {
				t.Errorf("%s has exited: %v", cmd.Path, err)
			}
		})
	}
	common := []kgo.Opt{kgo.SeedBrokers(addresses...), kgo.MetadataMinAge(100 * time.Millisecond), kgo.MetadataMaxAge(2 * time.Second)}
	running.Go(func() { o.runFranz(ctx, "franz-events", o.franzSend, common) })
	running.Go(func() {
		o.runFranz(ctx, "franz-ledger", o.franzTransact, slices.Concat(common, []kgo.Opt{
			kgo.TransactionalID("franz"), kgo.TransactionTimeout(3 * time.Second), kgo.RecordPartitioner(kgo.ManualPartitioner())}))
	})
	return o, stop
}

// runFranz takes steps with one client until a step fails.
func (o *outcomes) runFranz(ctx context.Context, name string, step func(context.Context, *kgo.Client, string, int) error, opts []kgo.Opt) {
	for n := 0; ctx.Err() == nil; {
		c, err := kgo.NewClient(opts...)
		if err != nil {
			o.t.Error(err)
			return
		}
		closed := context.AfterFunc(ctx, c.Close)
		for err == nil && ctx.Err() == nil {
			n++
			err = step(ctx, c, fmt.Sprint(name, "-", n), n)
			time.Sleep(50 * time.Millisecond)
		}
		closed()
		c.Close()
		if ctx.Err() == nil {
			o.add(fmt.Sprint("restart ", name, " ", err))
		}
	}
}

func (o *outcomes) franzSend(ctx context.Context, c *kgo.Client, value string, _ int) error {
	err := c.ProduceSync(ctx, &kgo.Record{Topic: "events", Key: []byte(value), Value: []byte(value)}).FirstErr()
	if err == nil {
		o.add("ack " + value)
	}
	return err
}

func (o *outcomes) franzTransact(ctx context.Context, c *kgo.Client, value string, n int) error {
	err := c.BeginTransaction()
	for partition := int32(0); partition < 2 && err == nil; partition++ {
		err = c.ProduceSync(ctx, &kgo.Record{Topic: "ledger", Partition: partition, Value: fmt.Append(nil, value, ".", partition)}).FirstErr()
	}
	values := fmt.Sprintf(" %[1]s.0 %[1]s.1", value)
	if err != nil || n%4 == 0 {
		o.add("abort" + values)
		if err != nil {
			return err
		}
		return c.EndTransaction(ctx, kgo.TryAbort)
	}
	err = c.EndTransaction(ctx, kgo.TryCommit)
	if err == nil {
		o.add("ack" + values)
	}
	return err
}
