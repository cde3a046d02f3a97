package cluster

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/streambus/streambus/internal/child"
	"github.com/streambus/streambus/loadscript/internal/cluster/proxy"
)

// findKafka returns the directory of the jars, which is home or home/libs, and the java to run them with.
func findKafka(home string) (jars, java string, err error) {
	if home == "" {
		return "", "", fmt.Errorf("%w: set --kafka-home DIR or KAFKA_HOME", ErrNoKafka)
	}
	for _, dir := range []string{filepath.Join(home, "libs"), home} {
		if found, _ := filepath.Glob(filepath.Join(dir, "kafka-server-4.*.jar")); len(found) > 0 { // the pattern is well formed
			jars = dir
			break
		}
	}
	if jars == "" {
		return "", "", fmt.Errorf("%w in %s: want kafka-server-4.*.jar and its dependencies there or in libs/", ErrNoKafka, home)
	}
	java = "java"
	if jdk := os.Getenv("JAVA_HOME"); jdk != "" {
		java = filepath.Join(jdk, "bin", "java")
	}
	if java, err = exec.LookPath(java); err != nil {
		return "", "", fmt.Errorf("%w: its jars need java: install it (Debian: default-jre-headless) or set JAVA_HOME: %w", ErrNoKafka, err)
	}
	return jars, java, nil
}

// kafkaNode holds a node's loopback ports.
type kafkaNode struct {
	client, peer, quorum int
}

// kafkaNodes creates nodes in KRaft combined mode, with the replication and quorum of a small production cluster. Each
// broker advertises its real address to clients; a proxy.Front is inserted if needed. To its peers, node 2 advertises
// "node-2", which each JVM resolves through its own hosts file:
//
//	node 1's JVM: node-1 = 127.0.0.1    node-2 = 127.77.1.2    node-3 = 127.77.1.3
//	a link on 127.77.1.2, port P2 -----> node 2 on 127.0.0.1, port P2          (and the same for the quorum's port)
//
// This gives one link per direction of each pair, although a Kafka broker advertises only one address.
func kafkaNodes(ctx context.Context, o *Options, root string, free []int) (list nodes, links *proxy.Net, err error) {
	jars, java, err := findKafka(o.KafkaHome)
	if err != nil {
		return nil, nil, err
	}
	var ports []kafkaNode
	for p := range slices.Chunk(free, portsPerNode) {
		ports = append(ports, kafkaNode{p[0], p[1], p[2]})
	}
	// inter-broker and quorum traffic
	links, err = openLinks(o, func(to int) []int { return []int{ports[to-1].peer, ports[to-1].quorum} })
	if err != nil {
		return nil, links, err
	}
	var voters []string
	for i, p := range ports {
		voters = append(voters, fmt.Sprintf("node-%d:%d", i+1, p.quorum))
	}
	for i, p := range ports {
		id := i + 1
		dir := filepath.Join(root, fmt.Sprint(id))
		hosts := filepath.Join(dir, "hosts")
		if err := os.Mkdir(dir, 0o700); err != nil {
			return nil, links, fmt.Errorf("cluster: %w", err)
		}
		if err := os.WriteFile(hosts, []byte(kafkaHosts(id, o.Nodes, links != nil)), 0o600); err != nil {
			return nil, links, fmt.Errorf("cluster: %w", err)
		}
		cmd, err := child.Kafka{
			Jars: jars, Java: java, JVM: cmp.Or(o.JVM, smallJVM), Hosts: hosts, Dir: dir, Voters: voters, Index: i,
			Listeners: []child.Listener{
				{Name: "PEER", Addr: child.Loopback(p.peer), Advertised: fmt.Sprintf("node-%d:%d", id, p.peer)},
				{Name: "CLIENT", Addr: child.Loopback(p.client)},
			},
			Settings: append(kafkaSettings(len(ports)), o.Config...),
		}.Command(ctx)
		if err != nil {
			return nil, links, fmt.Errorf("cluster: Kafka node %d: %w", id, err)
		}
		list = append(list, &node{
			id: int32(id), addr: child.Loopback(p.client), log: LogFile(o.Log, id), name: fmt.Sprintf("Kafka node %d", id),
			command: func() *exec.Cmd { return exec.Command(cmd.Path, cmd.Args[1:]...) },
		})
	}
	return list, links, nil
}

// smallJVM has a small heap, since three JVMs share the machine with the generator. This setup tests behavior under
// faults; measure Kafka's performance on dedicated machines with --brokers.
const smallJVM = child.QuickJVM + " -Xmx384m -XX:-UsePerfData"

// kafkaHosts returns a node's hosts file, which resolves its peers to links or directly. Java then uses no other
// resolver.
func kafkaHosts(id, nodes int, linked bool) string {
	var b strings.Builder
	b.WriteString("127.0.0.1 localhost\n")
	if name, err := os.Hostname(); err == nil {
		fmt.Fprintf(&b, "127.0.0.1 %s\n", name)
	}
	for to := 1; to <= nodes; to++ {
		host := "127.0.0.1"
		if linked && to != id {
			host = linkAddr(id, to)
		}
		fmt.Fprintf(&b, "%s node-%d\n", host, to)
	}
	return b.String()
}

// kafkaSettings replicates new topics and the internal ones in a cluster of this many nodes.
func kafkaSettings(nodes int) []string {
	factor, minISR := child.Replicas(nodes)
	set := []string{
		fmt.Sprint("default.replication.factor=", factor), "group.initial.rebalance.delay.ms=100", "auto.create.topics.enable=false",
		"log.segment.delete.delay.ms=1000", // so that retention frees the disk
		fmt.Sprint("transaction.state.log.min.isr=", minISR), fmt.Sprint("share.coordinator.state.topic.min.isr=", minISR),
	}
	for _, topic := range []string{"offsets.topic", "transaction.state.log", "share.coordinator.state.topic"} {
		set = append(set, fmt.Sprint(topic, ".replication.factor=", factor), topic+".num.partitions=4")
	}
	return set
}
