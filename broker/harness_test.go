package broker_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/broker"
	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/server/override"
	"github.com/streambus/streambus/broker/internal/testsupport/freeport"
	"github.com/streambus/streambus/broker/internal/testsupport/overdue"
	"github.com/streambus/streambus/internal/launch"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) {
	if testenv.Race { // the tests are then CPU-bound and would starve each other
		testenv.SetParallel(6)
	} else {
		testenv.SetParallel(16)
	}
	testenv.LimitRace(raceTests...)
	goleak.VerifyTestMain(m)
}

// small keeps data directories small and quick to make. A commit log file just holds a batch of message.max.bytes:
// zeroing these files is most of what a start costs.
var small = []string{"commit.log.file.bytes=1179648", "commit.log.files=2", "group.initial.rebalance.delay.ms=50",
	"log.reserve.bytes=0", "http.listeners="}

// largeBatches is for tests that write more than message.max.bytes at once.
const largeBatches = "commit.log.file.bytes=2097152"

// inProcess is a broker in the test process. Unlike brokertest's, it has production's defaults instead of those of
// --dev, and the test can reach its disk, its failpoints and the parts of package override.
type inProcess struct {
	*broker.Broker
	t    *testing.T
	dir  string
	addr string
	logs *launch.Log
}

// start runs a broker on dir, a memDir or a real directory, and closes it with the test.
func start(t *testing.T, dir string, set ...string) *inProcess {
	t.Helper()
	return startWith(t, broker.Options{}, dir, set...)
}

func startWith(t *testing.T, o broker.Options, dir string, set ...string) *inProcess {
	t.Helper()
	return startOverridden(t, override.Parts{}, o, dir, set...)
}

// startOverridden is startWith with parts of the broker replaced.
func startOverridden(t *testing.T, parts override.Parts, o broker.Options, dir string, set ...string) *inProcess {
	t.Helper()
	b, err := tryStart(override.With(t.Context(), parts), t, o, dir, set...)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// tryStart is startWith for any goroutine. ctx bounds the start.
func tryStart(ctx context.Context, t *testing.T, o broker.Options, dir string, set ...string) (*inProcess, error) {
	overdue.Watch(t)
	if o.FS == nil {
		o.FS = diskOf(dir)
	}
	// The port stays reserved after the broker stops, so that its clients never reach the broker of a parallel test.
	listener := "listeners=PLAINTEXT://" + launch.Loopback(freeport.Find(t, 1)[0])
	c, err := config.Load(config.Sources{DataDir: dir, Set: slices.Concat([]string{listener}, small, set)})
	if err != nil {
		return nil, err
	}
	b := &inProcess{t: t, dir: dir, logs: &launch.Log{}}
	o.Config, o.Logger = c, slog.New(slog.NewTextHandler(b.logs, &slog.HandlerOptions{Level: slog.LevelDebug}))
	if b.Broker, err = broker.New(ctx, o); err != nil {
		return nil, err
	}
	b.addr = b.Addr().String()
	t.Cleanup(b.stop)
	return b, nil
}

// stop closes the broker and fails the test if it logged a bug.
func (b *inProcess) stop() {
	b.t.Helper()
	if err := b.Close(); err != nil && !errors.Is(err, errExpected) {
		b.t.Errorf("close: %v", err)
	}
	launch.CheckLog(b.t, b.logs.String())
}

// wantLog waits for a log line that contains all the words.
func (b *inProcess) wantLog(words ...string) {
	b.t.Helper()
	found := false
	defer func() {
		if !found {
			b.t.Logf("the log:\n%s", b.logs)
		}
	}()
	testenv.Eventually(b.t, fmt.Sprintf("a line of the log has %q", words), func() bool {
		for line := range strings.Lines(b.logs.String()) {
			found = found || !slices.ContainsFunc(words, func(w string) bool { return !strings.Contains(line, w) })
		}
		return found
	})
}

// client returns a franz-go client that is closed with the test.
func (b *inProcess) client(opts ...kgo.Opt) *kgo.Client { return client(b.t, b.addr, opts...) }

func client(t *testing.T, addr string, opts ...kgo.Opt) *kgo.Client {
	t.Helper()
	opts = append([]kgo.Opt{
		kgo.SeedBrokers(addr), kgo.ProducerLinger(0), kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.RetryBackoffFn(func(int) time.Duration { return 20 * time.Millisecond }), kgo.MetadataMinAge(20 * time.Millisecond),
		kgo.RequestTimeoutOverhead(testTimeout), // the default is only 10 s
		kgo.WithContext(t.Context()),            // so that Close does not try to leave groups on a stopped broker
	}, opts...)
	c, err := kgo.NewClient(opts...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

func (b *inProcess) admin() *kadm.Client { return kadm.NewClient(b.client()) }

// testTimeout bounds the wait for something that must happen. It only ends hangs, and is generous for busy machines.
// Tests set a timeout to forever to show that an operation does not wait for it.
const (
	testTimeout = 2 * time.Minute
	forever     = 5 * testTimeout
)

// within returns a context that ends after d or with the test.
func within(t *testing.T, d time.Duration) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}

// errExpected marks disk errors that a test has injected.
var errExpected = errors.New("the test broke the disk")

// connect returns an admin client with a generous timeout, which is closed with the test.
func connect(t *testing.T, addr string) *admin.Client {
	t.Helper()
	c, err := admin.Connect(admin.Options{Brokers: []string{addr}, Timeout: testTimeout / 4})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}
