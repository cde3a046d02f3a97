package harness

import (
	"context"
	"fmt"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/streambus/streambus/broker"
	"github.com/streambus/streambus/broker/internal/base/bucket"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/server/override"
	"github.com/streambus/streambus/broker/internal/testsupport/freeport"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/internal/child"
	"github.com/streambus/streambus/internal/testsupport/launch"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kgo"
)

// Cluster is a cluster of three brokers in this process.
type Cluster struct {
	T        *testing.T
	Members  child.Cluster // those that bootstrap it
	Brokers  []*Broker
	Dirs     []string
	set      []string   // the test's settings for all brokers
	Settings [][]string // by index; a change applies from the next start
	Disks    []disk.FS  // nil: the disk that Dirs[i] is on

	Bucket     bucket.Store          // replaces the configured one; may be nil
	Capacities map[int]meta.Capacity // by index; replace the limits of the process
	Failpoints []net.Conn            // each is given to the next start of its broker; nil: none
}

// LongSession is for a test that stalls or kills a broker, and needs it to stay registered meanwhile. Otherwise
// clusters run with the timeouts that ship.
const LongSession = "broker.session.timeout.ms=30000"

// StartCluster starts a cluster on in-memory disks.
func StartCluster(t *testing.T, set ...string) *Cluster {
	t.Helper()
	return StartClusterOn(t, make([]disk.FS, 3), set...)
}

// StartClusterOn starts a cluster on the given disks.
func StartClusterOn(t *testing.T, disks []disk.FS, set ...string) *Cluster {
	t.Helper()
	c := NewCluster(t, MemDir, set...)
	c.Disks = disks
	return c.StartAll()
}

// NewCluster configures a cluster in the data directories that newDir returns, and starts nothing. Its
// elections and sessions use real time, so a short run skips the test.
func NewCluster(t *testing.T, newDir func(*testing.T) string, set ...string) *Cluster {
	t.Helper()
	testenv.RealTime(t)
	return newCluster(t, newDir, set...)
}

// StartClusterAtAnySpeed is StartCluster for a test in which no session or election has to time out. A short run does
// not skip it, but raises those timeouts beyond any stall of the machine.
func StartClusterAtAnySpeed(t *testing.T, set ...string) *Cluster {
	t.Helper()
	if testenv.Short() {
		set = slices.Concat(set, []string{"broker.session.timeout.ms=60000", "controller.quorum.election.timeout.ms=30000"})
	}
	return newCluster(t, MemDir, set...).StartAll()
}

func newCluster(t *testing.T, newDir func(*testing.T) string, set ...string) *Cluster {
	t.Helper()
	c := &Cluster{T: t, Members: child.NewCluster(freeport.Find(t, 6)), set: set}
	for _, m := range c.Members {
		c.configure(m, newDir(t))
	}
	return c
}

// configure adds a broker in a rack of its own, and does not start it.
func (c *Cluster) configure(m child.Member, dir string, set ...string) {
	c.Settings = append(c.Settings, slices.Concat(c.Members.Settings(m), []string{fmt.Sprint("broker.rack=rack-", m.ID)}, c.set, set))
	c.Brokers, c.Dirs = append(c.Brokers, nil), append(c.Dirs, dir)
	c.Disks, c.Failpoints = append(c.Disks, nil), append(c.Failpoints, nil)
}

// NewMember returns the addresses of a broker that joins later.
func NewMember(t *testing.T, id int) child.Member {
	m := child.NewCluster(freeport.Find(t, 2))[0]
	m.ID = id
	return m
}

// StartAll starts the three brokers.
func (c *Cluster) StartAll() *Cluster {
	c.T.Helper()
	c.Start(0, 1, 2)
	return c
}

// Start starts the brokers with these indexes together.
func (c *Cluster) Start(indexes ...int) {
	c.T.Helper()
	err := launch.Together(c.T.Context(), len(indexes), func(ctx context.Context, n int) error {
		i := indexes[n]
		o := broker.Options{FS: c.Disks[i], Failpoints: c.Failpoints[i]}
		parts := override.Parts{Bucket: c.Bucket}
		if capacity, ok := c.Capacities[i]; ok {
			parts.Capacity = &capacity
		}
		b, err := TryStart(override.With(ctx, parts), c.T, o, c.Dirs[i], c.Settings[i]...)
		if err != nil {
			return fmt.Errorf("start broker %d: %w", i+1, err)
		}
		c.Brokers[i], c.Failpoints[i] = b, nil
		return nil
	})
	if err != nil {
		c.T.Fatal(err)
	}
}

// Client returns a franz-go client of all brokers, which is closed with the test.
func (c *Cluster) Client(opts ...kgo.Opt) *kgo.Client {
	c.T.Helper()
	var seeds []string
	for _, b := range c.Brokers {
		seeds = append(seeds, b.Endpoint)
	}
	cl, err := kgo.NewClient(append([]kgo.Opt{
		// with the default, each failover would take 5 s
		kgo.WithContext(c.T.Context()), kgo.SeedBrokers(seeds...), kgo.MetadataMinAge(50 * time.Millisecond),
		kgo.RequestTimeoutOverhead(Timeout), // the default retries after 10 s, and would find its topic already created
		kgo.UnknownTopicRetries(-1),         // the default's five retries can be used up before the metadata propagates
	}, opts...)...)
	if err != nil {
		c.T.Fatal(err)
	}
	c.T.Cleanup(cl.Close)
	return cl
}

// Add starts one more broker in a data directory, in a rack of its own.
func (c *Cluster) Add(dir string, set ...string) {
	i := len(c.Brokers)
	c.configure(NewMember(c.T, i+1), dir, set...)
	c.Start(i)
}

// StartSome starts brokers together, as each waits for a quorum.
func (c *Cluster) StartSome(brokers ...int) {
	var wg sync.WaitGroup
	for _, i := range brokers {
		wg.Go(func() { c.Start(i) })
	}
	wg.Wait()
}
