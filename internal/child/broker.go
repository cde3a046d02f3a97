package child

import (
	"cmp"
	"fmt"
	"os/exec"
	"strings"
)

// Broker returns the command of a StreamBus broker. Of two key=value settings with the same key, the later one wins.
func Broker(program, dataDir string, settings ...string) *exec.Cmd {
	args := []string{"broker", "--data-dir", dataDir}
	for _, s := range settings {
		args = append(args, "--set", s)
	}
	return exec.Command(program, args...)
}

// Loopback returns the address of a port on 127.0.0.1.
func Loopback(port int) string { return fmt.Sprint("127.0.0.1:", port) }

// Member is a broker of a cluster.
type Member struct {
	ID           int
	Client, Peer string // the addresses of its client listener and its inter-broker listener, BROKERS
	Protocol     string // the name and security protocol of the client listener; PLAINTEXT if empty
}

// Listeners returns the value of the member's listeners setting.
func (m Member) Listeners() string {
	return fmt.Sprintf("%s://%s,BROKERS://%s", m.protocol(), m.Client, m.Peer)
}

func (m Member) protocol() string { return cmp.Or(m.Protocol, "PLAINTEXT") }

// Settings returns the member's settings. It joins through the inter-broker listeners in bootstrap, and without any it
// bootstraps a cluster alone.
func (m Member) Settings(bootstrap ...string) []string {
	set := []string{
		"listeners=" + m.Listeners(), fmt.Sprint("node.id=", m.ID), "inter.broker.listener.name=BROKERS",
		fmt.Sprintf("listener.security.protocol.map=%[1]s:%[1]s,BROKERS:PLAINTEXT", m.protocol()),
	}
	if len(bootstrap) > 0 {
		set = append(set, "controller.quorum.bootstrap.servers="+strings.Join(bootstrap, ","))
	}
	return set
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

// Settings returns the settings of a member, which may be a later one. Topics get up to three replicas, and stay
// writable when one is down.
func (c Cluster) Settings(m Member) []string {
	replicas := min(len(c), 3)
	return append(m.Settings(c.Peers()...),
		fmt.Sprint("default.replication.factor=", replicas), fmt.Sprint("min.insync.replicas=", max(replicas-1, 1)))
}
