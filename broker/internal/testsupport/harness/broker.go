package harness

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"

	"github.com/streambus/streambus/broker"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/server/override"
	"github.com/streambus/streambus/broker/internal/testsupport/freeport"
	"github.com/streambus/streambus/broker/internal/testsupport/overdue"
	"github.com/streambus/streambus/internal/child"
	"github.com/streambus/streambus/internal/testsupport/launch"
	"github.com/streambus/streambus/tools/testenv"
)

// SmallDisk keeps data directories small and quick to make. A commit log file just holds a batch of message.max.bytes:
// zeroing these files is most of what a start costs.
var SmallDisk = []string{"commit.log.file.bytes=1179648", "commit.log.files=2", "group.initial.rebalance.delay.ms=50",
	"log.reserve.bytes=0", "http.listeners="}

// LargeBatches is for tests that write more than message.max.bytes at once.
const LargeBatches = "commit.log.file.bytes=2097152"

// ErrInjected marks disk errors that a test has injected.
var ErrInjected = errors.New("the test broke the disk")

// Broker is a broker in the test process. Unlike brokertest's, it has production's defaults instead of those of
// --dev, and the test can reach its disk, its failpoints and the parts of package override.
type Broker struct {
	*broker.Broker
	T        *testing.T
	Dir      string
	Endpoint string // the host and port of its first listener
	Logs     *launch.Log
}

// Start runs a broker on dir, a MemDir or a real directory, and closes it with the test.
func Start(t *testing.T, dir string, set ...string) *Broker {
	t.Helper()
	return StartWith(t, broker.Options{}, dir, set...)
}

// StartWith is Start with options. It sets their Config and Logger.
func StartWith(t *testing.T, o broker.Options, dir string, set ...string) *Broker {
	t.Helper()
	return StartOverridden(t, override.Parts{}, o, dir, set...)
}

// StartOverridden is StartWith with parts of the broker replaced.
func StartOverridden(t *testing.T, parts override.Parts, o broker.Options, dir string, set ...string) *Broker {
	t.Helper()
	b, err := TryStart(override.With(t.Context(), parts), t, o, dir, set...)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// TryStart is StartWith for any goroutine. ctx bounds the start.
func TryStart(ctx context.Context, t *testing.T, o broker.Options, dir string, set ...string) (*Broker, error) {
	overdue.Watch(t)
	if o.FS == nil {
		o.FS = DiskOf(dir)
	}
	// The port stays reserved after the broker stops, so that its clients never reach the broker of a parallel test.
	listener := "listeners=PLAINTEXT://" + child.Loopback(freeport.Find(t, 1)[0])
	c, err := config.Load(config.Sources{DataDir: dir, Set: slices.Concat([]string{listener}, SmallDisk, set)})
	if err != nil {
		return nil, err
	}
	b := &Broker{T: t, Dir: dir, Logs: &launch.Log{}}
	o.Config, o.Logger = c, slog.New(slog.NewTextHandler(b.Logs, &slog.HandlerOptions{Level: slog.LevelDebug}))
	t.Cleanup(func() { b.Logs.SaveIfFailed(t, fmt.Sprint("broker ", c.Int("node.id"))) })
	if b.Broker, err = broker.New(ctx, o); err != nil {
		return nil, err
	}
	b.Endpoint = b.Addr().String()
	t.Cleanup(b.Stop)
	return b, nil
}

// Stop closes the broker and fails the test if it logged a bug.
func (b *Broker) Stop() {
	b.T.Helper()
	if err := b.Close(); err != nil && !errors.Is(err, ErrInjected) {
		b.T.Errorf("close: %v", err)
	}
	launch.CheckLog(b.T, b.Logs.String())
}

// WantLog waits for a log line that contains all the words.
func (b *Broker) WantLog(words ...string) {
	b.T.Helper()
	found := false
	testenv.Eventually(b.T, fmt.Sprintf("a line of the log has %q", words), func() bool {
		for line := range strings.Lines(b.Logs.String()) {
			found = found || !slices.ContainsFunc(words, func(w string) bool { return !strings.Contains(line, w) })
		}
		return found
	})
}

// AwaitReason waits until /readyz has this status, and lists the reason or not.
func (b *Broker) AwaitReason(status int, reason string, listed bool) {
	b.T.Helper()
	testenv.Eventually(b.T, "/readyz agrees about "+reason, func() bool {
		code, body := HTTPGet(b.T, b.HTTPAddr(), "/readyz")
		return code == status && strings.Contains(body, `"`+reason+`"`) == listed
	})
}
