//go:build e2e

package broker_test

import (
	"os"
	"slices"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/testsupport/freeport"
	"github.com/streambus/streambus/internal/launch"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// processCluster is a cluster of three broker processes, which can be killed.
type processCluster struct {
	t       *testing.T
	members launch.Cluster
	dirs    []string
	sets    []string
	env     []string
	procs   []*process
}

func spawnCluster(t *testing.T, set ...string) *processCluster {
	t.Helper()
	return spawnClusterWith(t, nil, set...)
}

// spawnClusterWith adds variables to the brokers' environment.
func spawnClusterWith(t *testing.T, env []string, set ...string) *processCluster {
	t.Helper()
	c := newProcessCluster(t, set...)
	c.env = env
	for i := range c.procs {
		c.start(i)
	}
	for _, p := range c.procs {
		p.waitReady()
	}
	return c
}

// newProcessCluster configures a cluster, and starts nothing.
func newProcessCluster(t *testing.T, set ...string) *processCluster {
	return &processCluster{t: t, members: launch.NewCluster(freeport.Find(t, 6)), sets: set, procs: make([]*process, 3),
		dirs: []string{t.TempDir(), t.TempDir(), t.TempDir()}}
}

// start starts a broker without waiting for it.
func (c *processCluster) start(i int) { c.startProgram(i, testenv.Program(c.t, "streambus")) }

func (c *processCluster) startProgram(i int, program string) {
	cmd := launch.Broker(program, c.dirs[i], slices.Concat(small, c.members.Settings(c.members[i]), c.sets)...)
	cmd.Env = append(os.Environ(), c.env...)
	c.procs[i] = spawnCommand(c.t, cmd)
}

func (c *processCluster) seeds() []string { return c.members.Clients() }

// awaitFullISR waits until a topic has a full ISR, and returns the leader of its first partition.
func (c *processCluster) awaitFullISR(adm *kadm.Client, topic string) int32 {
	c.t.Helper()
	return awaitFullISR(c.t, adm, topic)[0].Leader
}

func (c *processCluster) client(opts ...kgo.Opt) *kgo.Client {
	c.t.Helper()
	// A paused broker keeps its connections open and never responds. By default a client waits 10 s on each connection
	// in sequence, and 20 s for a produce request.
	limit := 3 * time.Second
	cl, err := kgo.NewClient(append([]kgo.Opt{
		kgo.SeedBrokers(c.seeds()...), kgo.RequestTimeoutOverhead(limit), kgo.ProduceRequestTimeout(limit),
		kgo.MetadataMinAge(50 * time.Millisecond),
		// so that Close does not try to leave groups: restarted brokers stop first
		kgo.UnknownTopicRetries(-1), kgo.WithContext(c.t.Context()),
	}, opts...)...)
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(cl.Close)
	return cl
}
