//go:build clients

package clients

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/testsupport/freeport"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/internal/child"
	"github.com/streambus/streambus/internal/testsupport/launch"
	"github.com/streambus/streambus/tools/testenv"
)

// comparedSettings apply to both products. Only a situation moves a leader or shrinks an ISR, however slow the machine is, and
// periodic tasks run often.
var comparedSettings = []string{
	"auto.create.topics.enable=false", "auto.leader.rebalance.enable=false", "min.insync.replicas=2",
	"broker.session.timeout.ms=30000", "replica.lag.time.max.ms=30000", "group.initial.rebalance.delay.ms=0",
	"offsets.topic.num.partitions=1", "offsets.topic.replication.factor=3",
	"transaction.state.log.num.partitions=1", "transaction.state.log.replication.factor=3", "transaction.state.log.min.isr=2",
	"log.retention.check.interval.ms=500", "log.initial.task.delay.ms=0", "log.cleaner.backoff.ms=500",
	"producer.id.expiration.check.interval.ms=500",
}

// kafkaTimeouts give three JVMs time on few cores.
var kafkaTimeouts = []string{
	"controller.quorum.fetch.timeout.ms=30000", "initial.broker.registration.timeout.ms=600000", "offsets.commit.timeout.ms=30000",
}

// stallTime is how long a stalled disk takes for a flush.
const stallTime = 4 * time.Second

// node is a broker of either product, behind a tap.
type node struct {
	child.Member
	advertised string // the tap's address
	dir        string
	process    *launch.Process
	listener   net.Listener           // the tap's
	failpoints *harness.FaultInjector // only StreamBus has them
}

// product is what differs between the clusters of StreamBus and Apache Kafka.
type product struct {
	command func(c *comparedCluster, n *node) *exec.Cmd
	// stall delays a broker's flushes until end is called. stalled reports whether one has been delayed.
	stall func(t *testing.T, n *node) (stalled func() bool, end func())
}

var streamBus = product{
	command: func(c *comparedCluster, n *node) *exec.Cmd {
		advertised := []string{"advertised.listeners=PLAINTEXT://" + n.advertised}
		cmd := brokerCommand(c.t, n.dir, slices.Concat(c.members.Settings(n.Member), advertised, c.settings)...)
		var conn net.Conn
		n.failpoints, conn = harness.NewFailpoints(c.t, harness.NoFault)
		defer conn.Close()
		inherited, err := conn.(*net.UnixConn).File()
		harness.Must(c.t, err)
		c.t.Cleanup(func() { inherited.Close() })
		cmd.Env, cmd.ExtraFiles = append(os.Environ(), config.FailpointsVariable+"=3"), []*os.File{inherited}
		return cmd
	},
	stall: func(_ *testing.T, n *node) (func() bool, func()) {
		stalled := func() bool {
			n.failpoints.Send(fmt.Sprintf("delay=%s full=false skew=0s", stallTime))
			return !strings.Contains(n.failpoints.Recv(), "slowed=0 ")
		}
		n.failpoints.Recv() // the response to the command that the broker started with
		stalled()
		return stalled, func() { n.failpoints.Send(harness.NoFault) }
	},
}

var apacheKafka = product{
	command: func(c *comparedCluster, n *node) *exec.Cmd {
		cmd, err := child.Kafka{Jars: requireJars(c.t, "kafka-4"), Dir: n.dir, Voters: c.controllers, Index: n.ID - 1,
			Listeners: []child.Listener{{Name: "BROKERS", Addr: n.Peer}, {Name: "PLAINTEXT", Addr: n.Client, Advertised: n.advertised}},
			Settings:  slices.Concat(kafkaTimeouts, c.settings),
		}.Command(c.t.Context())
		harness.Must(c.t, err)
		return cmd
	},
	stall: func(t *testing.T, n *node) (func() bool, func()) {
		strace := launch.Run(t, exec.Command("strace", "-f", "-p", fmt.Sprint(n.process.Pid()), "-e", "trace=fsync,fdatasync",
			"-e", fmt.Sprint("inject=fsync,fdatasync:delay_enter=", stallTime.Microseconds())))
		harness.Must(t, strace.AwaitLog(t.Context(), "attached"))
		return func() bool { return strings.Contains(strace.Log.String(), "sync(") }, func() { strace.Signal(syscall.SIGTERM) }
	},
}

// comparedCluster is three brokers of one product.
type comparedCluster struct {
	product
	t           *testing.T
	settings    []string
	members     child.Cluster
	controllers []string      // the addresses of Kafka's controller listeners
	nodes       map[int]*node // by broker ID
	tap         tap
}

func startComparedCluster(t *testing.T, p product, settings []string) *comparedCluster {
	c := &comparedCluster{product: p, t: t, settings: slices.Concat(comparedSettings, settings), nodes: map[int]*node{},
		members: child.NewCluster(freeport.Find(t, 6))}
	for _, m := range c.members {
		c.nodes[m.ID] = &node{Member: m, advertised: freeAddr(t), dir: testenv.MemDir(t)}
		c.controllers = append(c.controllers, freeAddr(t))
	}
	c.start(t, 1, 2, 3)
	return c
}

// seeds returns the bootstrap addresses. They omit broker 3, which may be down when a client starts.
func (c *comparedCluster) seeds() []string {
	return []string{c.nodes[1].advertised, c.nodes[2].advertised}
}

// start starts brokers. A tap listens only while its broker runs, so that clients see refused connections as they would without it.
func (c *comparedCluster) start(t *testing.T, ids ...int) {
	for _, id := range ids {
		c.nodes[id].process = launch.Run(c.t, c.command(c, c.nodes[id]))
	}
	for _, id := range ids {
		n := c.nodes[id]
		harness.Must(t, n.process.AwaitListener(t.Context(), n.Client))
		n.listener = c.tap.listen(c.t, n.advertised, n.Client)
	}
}

func (c *comparedCluster) stop(t *testing.T, id int, by syscall.Signal) {
	n := c.nodes[id]
	defer n.listener.Close()
	n.process.Signal(by)
	_, err := n.process.Wait()
	harness.Must(t, err)
}
