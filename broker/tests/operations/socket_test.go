//go:build e2e

package operations

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/streambus/streambus/broker"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// bySocket makes a client connect through an in-process broker's Unix socket.
func bySocket(dir string) kgo.Opt {
	return kgo.Dialer(func(context.Context, string, string) (net.Conn, error) {
		path, release, err := broker.SocketPath(dir)
		if err != nil {
			return nil, err
		}
		defer release()
		return net.Dial("unix", path)
	})
}

// The data directory's socket grants full access without authentication. Only its owner can open it, and long paths
// work.
func TestSocket(t *testing.T) {
	t.Parallel()
	for name, dir := range map[string]string{"short": t.TempDir(), "long": filepath.Join(t.TempDir(), strings.Repeat("long", 40))} {
		t.Run(name, func(t *testing.T) {
			b := harness.Start(t, dir, "listeners=SASL_PLAINTEXT://127.0.0.1:0")
			socket := filepath.Join(dir, broker.SocketName)
			if s, err := os.Stat(socket); err != nil || s.Mode() != os.ModeSocket|0o600 {
				t.Fatalf("%v, %v", s.Mode(), err)
			}
			through := bySocket(dir)
			ctx := harness.Context(t)
			adm := kadm.NewClient(b.Client(through))
			if _, err := adm.CreateTopic(ctx, 1, 1, nil, "t"); err != nil {
				t.Error(err)
			}
			if err := b.Client(through).ProduceSync(ctx, &kgo.Record{Topic: "t", Value: []byte("x")}).FirstErr(); err != nil {
				t.Error(err)
			}
			done, err := adm.AlterUserSCRAMs(ctx, nil,
				[]kadm.UpsertSCRAM{{User: "alice", Mechanism: kadm.ScramSha512, Iterations: 4096, Password: "wonder"}})
			if err = errors.Join(err, done.Error()); err != nil {
				t.Error(err)
			}
			alice := b.Client(kgo.SASL(harness.Mechanisms("", "alice", "wonder")[0]), kgo.RequestRetries(0))
			if _, err := kadm.NewClient(alice).CreateTopic(ctx, 1, 1, nil, "u"); !errors.Is(err, kerr.TopicAuthorizationFailed) {
				t.Errorf("alice, who has no ACL, creates a topic: %v", err)
			}
			if !strings.Contains(b.Logs.String(), `audit.principal=Unix:`) || !strings.Contains(b.Logs.String(),
				"audit.principal=User:alice") {
				t.Errorf("the log does not identify the socket's client:\n%s", b.Logs)
			}
			b.Stop()
			if _, err := os.Lstat(socket); !errors.Is(err, os.ErrNotExist) {
				t.Errorf("the socket is still there: %v", err)
			}
		})
	}
}

// A killed broker's socket is replaced, but a regular file of that name is left alone.
func TestKilledBrokersSocket(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	socket := filepath.Join(dir, broker.SocketName)
	ln, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	ln.(*net.UnixListener).SetUnlinkOnClose(false)
	ln.Close()
	b := harness.Start(t, dir)
	c, err := net.Dial("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	c.Close()
	b.Stop()

	if err := os.WriteFile(socket, []byte("mine"), 0o600); err != nil {
		t.Fatal(err)
	}
	b = harness.Start(t, dir)
	if text, err := os.ReadFile(socket); string(text) != "mine" || !strings.Contains(b.Logs.String(), "cannot create the Unix socket") {
		t.Errorf("%q, %v; log:\n%s", text, err, b.Logs)
	}
}
