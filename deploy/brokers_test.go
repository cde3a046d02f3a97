//go:build e2e

package deploy

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/streambus/streambus/internal/testsupport/launch"
	"github.com/streambus/streambus/tools/testenv"
)

// deployed is a broker as a manifest in this directory describes it.
type deployed struct {
	args  []string
	env   []string          // NAME=VALUE
	names map[string]string // advertised host:port to listening port
}

// brokers runs deployed brokers as local processes, with the manifest's arguments and environment but local addresses.
type brokers struct {
	t       *testing.T
	program string
	all     []deployed
	dirs    []string
	here    []map[string]string // the manifest's ports to local addresses
	running []*launch.Process
}

var ownPort = regexp.MustCompile(`//:(\d+)`)

// startAll starts the brokers concurrently and waits for their readiness probes.
func startAll(ctx context.Context, t *testing.T, program string, all []deployed) *brokers {
	t.Helper()
	b := &brokers{t: t, program: program, all: all, running: make([]*launch.Process, len(all))}
	var elsewhere []string // pairs for a Replacer
	for _, d := range all {
		here := map[string]string{}
		for _, m := range ownPort.FindAllStringSubmatch(strings.Join(d.env, "\n"), -1) {
			here[m[1]] = freeAddress(t)
		}
		for name, port := range d.names {
			elsewhere = append(elsewhere, name, here[port])
		}
		b.here, b.dirs = append(b.here, here), append(b.dirs, testenv.MemDir(t))
	}
	for i, d := range all {
		own := slices.Clone(elsewhere)
		for port, address := range b.here[i] {
			own = append(own, "//:"+port, "//"+address)
		}
		env := strings.Split(strings.NewReplacer(own...).Replace(strings.Join(d.env, "\n")), "\n")
		b.all[i].env = append(env, "STREAMBUS_LOG_DIRS="+b.dirs[i], "STREAMBUS_COMMIT_LOG_FILE_BYTES=16777216")
		b.start(i)
	}
	for i := range all {
		b.ready(ctx, i)
	}
	return b
}

// freeAddress returns an unused address. Its host is a random loopback address, so no other process takes it first.
func freeAddress(t *testing.T) string {
	t.Helper()
	l, err := net.Listen("tcp", fmt.Sprintf("127.%d.%d.%d:0", 100+rand.IntN(100), rand.IntN(256), 1+rand.IntN(254)))
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	return l.Addr().String()
}

func (b *brokers) start(i int) {
	b.t.Helper()
	cmd := exec.Command(b.program, b.all[i].args...)
	cmd.Env = b.all[i].env
	b.running[i] = launch.Run(b.t, cmd)
	b.t.Cleanup(b.stopAll) // runs before the cleanup that kills it
}

// stop signals a broker as a container runtime does.
func (b *brokers) stop(i int) {
	if b.running[i] == nil {
		return
	}
	if err := b.running[i].Shutdown(); err != nil {
		b.t.Errorf("broker %d: %v", i, err)
	}
	b.running[i] = nil
}

func (b *brokers) stopAll() {
	var stopping sync.WaitGroup
	for i := range b.running {
		stopping.Go(func() { b.stop(i) })
	}
	stopping.Wait()
	http.DefaultClient.CloseIdleConnections()
}

// ready waits until the readiness probe passes.
func (b *brokers) ready(ctx context.Context, i int) {
	b.t.Helper()
	err := b.running[i].Await(ctx, func() error {
		resp, err := http.Get("http://" + b.here[i]["9644"] + "/readyz")
		if err != nil {
			return err
		}
		_ = resp.Body.Close() // only the status code matters
		if resp.StatusCode != http.StatusOK {
			return errors.New(resp.Status)
		}
		return nil
	})
	if err != nil {
		b.t.Fatalf("broker %d is not ready: %v", i, err)
	}
}

// addresses returns every broker's local address for one port of the manifest.
func (b *brokers) addresses(port string) (all []string) {
	for _, here := range b.here {
		all = append(all, here[port])
	}
	return all
}
