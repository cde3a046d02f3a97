package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/streambus/streambus/internal/ports"
	"github.com/streambus/streambus/internal/tempdir"
	"github.com/streambus/streambus/loadscript/internal/cluster/proxy"
)

// Configuration errors, as opposed to a broker that fails to start.
var (
	ErrNoBinary = errors.New("no streambus binary found")
	ErrNoKafka  = errors.New("no Apache Kafka found")
)

// The kinds of clusters.
const (
	StreamBus = "streambus"
	Kafka     = "kafka"
)

// maxNodes limits the cluster size, since each link has its own address, 127.77.FROM.TO.
const maxNodes = 100

// Options of Start. The zero value means the defaults; Log is required.
type Options struct {
	Kind      string        // StreamBus, the default, or Kafka
	Nodes     int           // default 1
	Binary    string        // StreamBus: path of streambus; empty = search for it
	KafkaHome string        // Kafka: directory with the jars, directly or in libs/
	JVM       string        // Kafka: java flags; default: a small heap and the C1 compiler
	Config    []string      // "key=value" settings that override the generated ones on every broker
	Links     bool          // route inter-broker traffic through proxies; see Peers
	Log       string        // log file of node 1; others get a suffix: "broker-2.log"
	Ready     time.Duration // startup timeout; default 30 s, for Kafka 2 minutes
	Stop      time.Duration // time between SIGTERM and SIGKILL; default 10 s, for Kafka 1 minute
	Dir       string        // parent of the data directory; empty = tempdir.OnDisk

	Failpoints bool // StreamBus: enable Disk and Clock faults, at a small constant overhead
}

// Cluster is a set of running brokers. Its methods are safe for concurrent use on different nodes.
type Cluster struct {
	opts  Options
	dir   *tempdir.Dir
	ports ports.Reservation
	nodes nodes
	peers *proxy.Net // nil without Options.Links, or with one broker
	dead  chan struct{}
	once  sync.Once // Stop

	mu      sync.Mutex
	crashed *process // guarded by mu: the first process that exited unexpectedly
}

// Node is one broker.
type Node struct {
	ID   int32
	Addr string // host:port for clients
	PID  int    // of the current or last process
	HTTP string // host:port of /metrics; empty if there is none
}

// defaults fills in unset options and validates the rest.
func (o *Options) defaults() error {
	if o.Kind == "" {
		o.Kind = StreamBus
	}
	o.Nodes = max(o.Nodes, 1)
	ready, stop := 30*time.Second, 10*time.Second
	switch {
	case o.Kind == Kafka:
		ready, stop = 2*time.Minute, time.Minute // a JVM on a busy machine
	case o.Kind != StreamBus:
		return fmt.Errorf("cluster: unknown kind %q: want %s or %s", o.Kind, StreamBus, Kafka)
	}
	if o.Kind == Kafka && o.Failpoints {
		return errors.New("cluster: Apache Kafka has no failpoints, so disk and clock faults are not supported")
	}
	if o.Nodes > maxNodes {
		return fmt.Errorf("cluster: %d brokers on one machine: at most %d", o.Nodes, maxNodes)
	}
	if o.Ready == 0 {
		o.Ready = ready
	}
	if o.Stop == 0 {
		o.Stop = stop
	}
	return nil
}

// Start starts the brokers and waits until they are ready. Cancelling ctx only ends the wait; the caller must call
// Stop.
func Start(ctx context.Context, opts Options) (*Cluster, error) {
	if err := opts.defaults(); err != nil {
		return nil, err
	}
	c := &Cluster{opts: opts, dead: make(chan struct{})}
	prepare := streamBusNodes
	if opts.Kind == Kafka {
		prepare = kafkaNodes
	}
	dir, err := tempdir.Create(cmp.Or(opts.Dir, tempdir.OnDisk()), "loadscript-broker-")
	if err != nil {
		return nil, fmt.Errorf("cluster: %w", err)
	}
	c.dir = dir
	if c.ports, err = ports.Reserve(portsPerNode * opts.Nodes); err == nil {
		c.nodes, c.peers, err = prepare(ctx, &c.opts, dir.Path, c.ports.Numbers)
	}
	if err == nil {
		err = c.launchAll(ctx)
	}
	if err != nil {
		c.Stop()
		return nil, err
	}
	return c, nil
}

// launchAll starts every node before waiting for any, since a node needs its peers to become ready.
func (c *Cluster) launchAll(ctx context.Context) error {
	for _, n := range c.nodes {
		if err := os.WriteFile(n.log, []byte(LogHeader), 0o644); err != nil {
			return fmt.Errorf("cluster: broker log: %w", err)
		}
		if err := c.spawn(n); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, c.opts.Ready)
	defer cancel()
	for _, n := range c.nodes {
		if err := n.await(ctx, len(c.nodes)); err != nil {
			return err
		}
	}
	return nil
}

func (c *Cluster) spawn(n *node) error {
	if c.opts.Failpoints {
		return n.spawnWithFailpoints(c.onCrash)
	}
	p := &process{onCrash: c.onCrash}
	err := p.spawn(n.command(), n.log)
	if err == nil {
		n.set(p)
	}
	return err
}

// onCrash records an unexpected exit.
func (c *Cluster) onCrash(p *process) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.crashed == nil {
		c.crashed = p
		close(c.dead)
	}
}

// portsPerNode counts the ports for clients, for peers, and for StreamBus's metrics or Kafka's quorum.
const portsPerNode = 3

// Nodes lists the brokers in order of their ids.
func (c *Cluster) Nodes() []Node {
	var list []Node
	for _, n := range c.nodes {
		list = append(list, Node{n.id, n.addr, n.process().Pid(), n.http})
	}
	return list
}

// Addrs lists host:port of all brokers.
func (c *Cluster) Addrs() []string { return c.nodes.addrs() }

// Peers returns the proxied links between the brokers; nil without Options.Links, or with one broker.
func (c *Cluster) Peers() *proxy.Net { return c.peers }

// Describe returns the binary, addresses and PIDs, for display.
func (c *Cluster) Describe() string {
	var list []string
	for _, n := range c.Nodes() {
		list = append(list, fmt.Sprintf("%s, pid %d", n.Addr, n.PID))
	}
	if c.opts.Kind == Kafka {
		return fmt.Sprintf("Apache Kafka (%s) on %s", c.opts.KafkaHome, strings.Join(list, "; "))
	}
	return c.opts.Binary + " on " + strings.Join(list, "; ")
}

// Dead is closed when a broker exits unexpectedly.
func (c *Cluster) Dead() <-chan struct{} { return c.dead }

// Exit returns the exit status and log tail of a broker that exited unexpectedly, or "" if none did.
func (c *Cluster) Exit() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.crashed == nil {
		return ""
	}
	return c.crashed.exit()
}

// FreeSpace returns the free bytes on the brokers' file system, and their data directory.
func (c *Cluster) FreeSpace() (free int64, dir string, err error) {
	var st unix.Statfs_t
	err = unix.Statfs(c.dir.Path, &st)
	return int64(st.Bavail) * int64(st.Bsize), c.dir.Path, err
}

// Stop stops the brokers and removes their data. It is idempotent. forced reports that a broker had to be killed after
// the shutdown timeout.
func (c *Cluster) Stop() (forced bool) {
	c.once.Do(func() {
		var wg sync.WaitGroup
		var mu sync.Mutex
		for _, n := range c.nodes {
			p := n.process()
			if p == nil || !p.Running() {
				continue
			}
			wg.Go(func() {
				// A controlled shutdown of all Kafka nodes would transfer leadership between them for half a minute,
				// only for the data to be deleted.
				if c.opts.Kind == Kafka {
					p.kill()
				} else if !p.terminate(c.opts.Stop) {
					mu.Lock()
					forced = true
					mu.Unlock()
					p.kill()
				}
			})
		}
		wg.Wait()
		if c.peers != nil {
			c.peers.Close()
		}
		c.ports.Release()
		_ = c.dir.Remove() // no process uses it any more
	})
	return forced
}
