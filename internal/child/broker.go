package child

import (
	"cmp"
	"fmt"
	"os/exec"
	"strings"
)

// PeerListener is the name of the inter-broker listener.
const PeerListener = "BROKERS"

// Broker returns the command of a StreamBus broker.
func Broker(program, dataDir string, settings ...string) *exec.Cmd {
	return exec.Command(program, BrokerArgs(dataDir, settings...)...)
}

// BrokerArgs returns the arguments of a broker. Of two key=value settings with the same key, the later one wins.
func BrokerArgs(dataDir string, settings ...string) []string {
	args := []string{"broker", "--data-dir", dataDir}
	for _, s := range settings {
		args = append(args, "--set", s)
	}
	return args
}

// Loopback returns the address of a port on 127.0.0.1.
func Loopback(port int) string { return fmt.Sprint("127.0.0.1:", port) }

// Member is a broker of a cluster.
type Member struct {
	ID           int
	Client, Peer string // the addresses of its client listener and its inter-broker listener
	Protocol     string // the name and security protocol of the client listener; PLAINTEXT if empty
}

// Listeners returns the value of the member's listeners setting.
func (m Member) Listeners() string {
	return fmt.Sprintf("%s://%s,%s://%s", m.protocol(), m.Client, PeerListener, m.Peer)
}

func (m Member) protocol() string { return cmp.Or(m.Protocol, "PLAINTEXT") }

// Settings returns the member's listeners and the settings of Join.
func (m Member) Settings(bootstrap ...string) []string {
	return append(Join(m.ID, bootstrap...), "listeners="+m.Listeners(),
		fmt.Sprintf("listener.security.protocol.map=%[1]s:%[1]s,%s:PLAINTEXT", m.protocol(), PeerListener))
}

// Join returns the settings with which a broker joins a cluster through the inter-broker listeners in bootstrap.
// Without any, it bootstraps a cluster alone.
func Join(id int, bootstrap ...string) []string {
	set := []string{fmt.Sprint("node.id=", id), "inter.broker.listener.name=" + PeerListener}
	if len(bootstrap) > 0 {
		set = append(set, "controller.quorum.bootstrap.servers="+strings.Join(bootstrap, ","))
	}
	return set
}

// Replicas returns the replication factor and the min ISR for a local cluster of n brokers. Topics get up to three
// replicas, and stay writable when one is down.
func Replicas(n int) (factor, minISR int) {
	factor = min(n, 3)
	return factor, max(factor-1, 1)
}

// Replication returns Replicas as the defaults of new topics.
func Replication(n int) []string {
	factor, minISR := Replicas(n)
	return []string{fmt.Sprint("default.replication.factor=", factor), fmt.Sprint("min.insync.replicas=", minISR)}
}

// Cluster is the members that bootstrap a cluster together.
type Cluster []Member

// NewCluster returns a member on loopback for each two ports. IDs start at 1.
func NewCluster(ports []int) Cluster {
	c := make(Cluster, len(ports)/2)
	for i := range c {
		c[i] = Member{ID: i + 1, Client: Loopback(ports[2*i]), Peer: Loopback(ports[2*i+1])}
	}
	return c
}

// Clients returns the addresses of the client listeners.
func (c Cluster) Clients() (all []string) {
	for _, m := range c {
		all = append(all, m.Client)
	}
	return all
}

// Peers returns the addresses of the inter-broker listeners.
func (c Cluster) Peers() (all []string) {
	for _, m := range c {
		all = append(all, m.Peer)
	}
	return all
}

// Settings returns the settings of a member, which may be a later one.
func (c Cluster) Settings(m Member) []string {
	return append(m.Settings(c.Peers()...), Replication(len(c))...)
}
