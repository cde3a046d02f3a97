//go:build e2e

package harness

import (
	"os"
	"slices"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/testsupport/freeport"
	"github.com/streambus/streambus/internal/child"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// ProcessCluster is a cluster of three broker processes, which can be killed.
type ProcessCluster struct {
	T        *testing.T
	members  child.Cluster
	Dirs     []string
	Settings []string
	env      []string
	Procs    []*Process
}

// SpawnCluster starts a cluster, and waits until its brokers are ready.
func SpawnCluster(t *testing.T, set ...string) *ProcessCluster {
	t.Helper()
	return SpawnClusterWith(t, nil, set...)
}

// SpawnClusterWith adds variables to the brokers' environment.
func SpawnClusterWith(t *testing.T, env []string, set ...string) *ProcessCluster {
	t.Helper()
	c := NewProcessCluster(t, set...)
	c.env = env
	for i := range c.Procs {
		c.Start(i)
	}
	for _, p := range c.Procs {
		p.WaitReady()
	}
	return c
}

// NewProcessCluster configures a cluster, and starts nothing.
func NewProcessCluster(t *testing.T, set ...string) *ProcessCluster {
	return &ProcessCluster{T: t, members: child.NewCluster(freeport.Find(t, 6)), Settings: set, Procs: make([]*Process, 3),
		Dirs: []string{t.TempDir(), t.TempDir(), t.TempDir()}}
}

// Start starts a broker without waiting for it.
func (c *ProcessCluster) Start(i int) { c.StartProgram(i, testenv.Program(c.T, "streambus")) }

// StartProgram is Start with another build of streambus.
func (c *ProcessCluster) StartProgram(i int, program string) {
	cmd := child.Broker(program, c.Dirs[i], slices.Concat(SmallDisk, c.members.Settings(c.members[i]), c.Settings)...)
	cmd.Env = append(os.Environ(), c.env...)
	c.Procs[i] = SpawnCommand(c.T, cmd)
}

// Seeds returns the addresses that clients bootstrap from.
func (c *ProcessCluster) Seeds() []string { return c.members.Clients() }

// AwaitFullISR waits until a topic has a full ISR, and returns the leader of its first partition.
func (c *ProcessCluster) AwaitFullISR(adm *kadm.Client, topic string) int32 {
	c.T.Helper()
	return AwaitFullISR(c.T, adm, topic)[0].Leader
}

// Client returns a franz-go client with short timeouts, which is closed with the test.
func (c *ProcessCluster) Client(opts ...kgo.Opt) *kgo.Client {
	c.T.Helper()
	// A paused broker keeps its connections open and never responds. By default a client waits 10 s on each connection
	// in sequence, and 20 s for a produce request.
	limit := 3 * time.Second
	cl, err := kgo.NewClient(append([]kgo.Opt{
		kgo.SeedBrokers(c.Seeds()...), kgo.RequestTimeoutOverhead(limit), kgo.ProduceRequestTimeout(limit),
		kgo.MetadataMinAge(50 * time.Millisecond),
		// so that Close does not try to leave groups: restarted brokers stop first
		kgo.UnknownTopicRetries(-1), kgo.WithContext(c.T.Context()),
	}, opts...)...)
	if err != nil {
		c.T.Fatal(err)
	}
	c.T.Cleanup(cl.Close)
	return cl
}
