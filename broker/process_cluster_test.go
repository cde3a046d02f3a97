//go:build e2e

package broker_test

import (
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/freeport"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// processCluster is a cluster of three broker processes, which can be killed.
type processCluster struct {
	t         *testing.T
	dirs      []string
	listeners []string // each broker's listeners setting
	sets      []string
	env       []string
	procs     []*process
}

func spawnCluster(t *testing.T, set ...string) *processCluster {
	t.Helper()
	return spawnClusterWith(t, nil, set...)
}

// spawnClusterWith adds variables to the brokers' environment.
func spawnClusterWith(t *testing.T, env []string, set ...string) *processCluster {
	t.Helper()
	ports := freeport.Find(t, 6)
	var servers []string
	for _, p := range ports[3:] {
		servers = append(servers, fmt.Sprintf("127.0.0.1:%d", p))
	}
	c := &processCluster{t: t, env: env, procs: make([]*process, 3), sets: append([]string{
		"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,BROKERS:PLAINTEXT", "inter.broker.listener.name=BROKERS",
		"controller.quorum.bootstrap.servers=" + strings.Join(servers, ","),
		"default.replication.factor=3", "min.insync.replicas=2",
	}, set...)}
	for i := range 3 {
		c.dirs = append(c.dirs, t.TempDir())
		c.listeners = append(c.listeners, fmt.Sprintf("PLAINTEXT://127.0.0.1:%d,BROKERS://127.0.0.1:%d", ports[i], ports[3+i]))
		c.start(i)
	}
	for _, p := range c.procs {
		p.waitReady()
	}
	return c
}

// start starts a broker without waiting for it.
func (c *processCluster) start(i int) {
	args := brokerArgs(c.dirs[i], c.listeners[i], append(slices.Clone(c.sets), fmt.Sprint("node.id=", i+1))...)
	cmd := exec.Command(testenv.Program(c.t, "streambus"), args...)
	cmd.Env = append(os.Environ(), c.env...)
	c.procs[i] = spawnCommand(c.t, cmd)
}

func (c *processCluster) seeds() (out []string) {
	for _, p := range c.procs {
		out = append(out, strings.Split(p.addr, ",")[0])
	}
	return out
}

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
