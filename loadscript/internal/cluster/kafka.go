package cluster

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/streambus/streambus/loadscript/internal/proxy"
)

// findKafka returns the class path of the jars in home or home/libs, and the java to run them with.
func findKafka(home string) (classes, java string, err error) {
	if home == "" {
		return "", "", fmt.Errorf("%w: set --kafka-home DIR or KAFKA_HOME", ErrNoKafka)
	}
	for _, dir := range []string{filepath.Join(home, "libs"), home} {
		if jars, _ := filepath.Glob(filepath.Join(dir, "kafka-server-4.*.jar")); len(jars) > 0 { // the pattern is well formed
			classes = filepath.Join(dir, "*")
			break
		}
	}
	if classes == "" {
		return "", "", fmt.Errorf("%w in %s: want kafka-server-4.*.jar and its dependencies there or in libs/", ErrNoKafka, home)
	}
	java = "java"
	if jdk := os.Getenv("JAVA_HOME"); jdk != "" {
		java = filepath.Join(jdk, "bin", "java")
	}
	if java, err = exec.LookPath(java); err != nil {
		return "", "", fmt.Errorf("%w: its jars need java: install it (Debian: default-jre-headless) or set JAVA_HOME: %w", ErrNoKafka, err)
	}
	return classes, java, nil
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
	classes, java, err := findKafka(o.KafkaHome)
	if err != nil {
		return nil, nil, err
	}
	var ports []kafkaNode
	for p := range slices.Chunk(free, 3) {
		ports = append(ports, kafkaNode{p[0], p[1], p[2]})
	}
	// inter-broker and quorum traffic
	links, err = openLinks(o, func(to int) []int { return []int{ports[to-1].peer, ports[to-1].quorum} })
	if err != nil {
		return nil, links, err
	}
	for i := range ports {
		id := i + 1
		dir := filepath.Join(root, fmt.Sprint(id))
		hosts, config := filepath.Join(dir, "hosts"), filepath.Join(dir, "server.properties")
		if err := os.Mkdir(dir, 0o700); err != nil {
			return nil, links, fmt.Errorf("cluster: %w", err)
		}
		if err := os.WriteFile(hosts, []byte(kafkaHosts(id, o.Nodes, links != nil)), 0o600); err != nil {
			return nil, links, fmt.Errorf("cluster: %w", err)
		}
		if err := os.WriteFile(config, []byte(kafkaConfig(id, ports, filepath.Join(dir, "data"), o.Config)), 0o600); err != nil {
			return nil, links, fmt.Errorf("cluster: %w", err)
		}
		// Use the C1 compiler and a small heap, since three JVMs share the machine with the generator. This setup tests
		// behavior under faults; measure Kafka's performance on dedicated machines with --brokers.
		jvm := o.JVM
		if jvm == nil {
			jvm = []string{"-Xmx384m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xshare:auto", "-XX:-UsePerfData"}
		}
		jvm = append(slices.Clip(jvm), "-Djdk.net.hosts.file="+hosts, "-Dorg.slf4j.simpleLogger.defaultLogLevel=error", "-cp", classes)
		format := exec.CommandContext(ctx, java,
			append(jvm, "kafka.tools.StorageTool", "format", "-t", "TG9hZHNjcmlwdENsdXN0ZQ", "-c", config)...)
		if out, err := format.CombinedOutput(); err != nil {
			return nil, links, fmt.Errorf("cluster: format storage of Kafka node %d: %w\n%s", id, err, strings.TrimSpace(string(out)))
		}
		list = append(list, &node{
			id: int32(id), addr: fmt.Sprintf("127.0.0.1:%d", ports[i].client), log: logFile(o.Log, id),
			name:    fmt.Sprintf("Kafka node %d", id),
			command: func() *exec.Cmd { return exec.Command(java, append(jvm, "kafka.Kafka", config)...) },
		})
	}
	return list, links, nil
}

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

func kafkaConfig(id int, ports []kafkaNode, data string, settings []string) string {
	var voters []string
	for i, p := range ports {
		voters = append(voters, fmt.Sprintf("%d@node-%d:%d", i+1, i+1, p.quorum))
	}
	replicas := min(3, len(ports))
	p := ports[id-1]
	return fmt.Sprintf(`process.roles=broker,controller
node.id=%[1]d
controller.quorum.voters=%[2]s
listeners=CLIENT://127.0.0.1:%[3]d,PEER://127.0.0.1:%[4]d,QUORUM://127.0.0.1:%[5]d
advertised.listeners=CLIENT://127.0.0.1:%[3]d,PEER://node-%[1]d:%[4]d,QUORUM://node-%[1]d:%[5]d
listener.security.protocol.map=CLIENT:PLAINTEXT,PEER:PLAINTEXT,QUORUM:PLAINTEXT
controller.listener.names=QUORUM
inter.broker.listener.name=PEER
log.dirs=%[6]s
offsets.topic.replication.factor=%[7]d
offsets.topic.num.partitions=4
transaction.state.log.replication.factor=%[7]d
transaction.state.log.min.isr=%[8]d
transaction.state.log.num.partitions=4
share.coordinator.state.topic.replication.factor=%[7]d
share.coordinator.state.topic.min.isr=%[8]d
share.coordinator.state.topic.num.partitions=4
default.replication.factor=%[7]d
group.initial.rebalance.delay.ms=100
auto.create.topics.enable=false
%[9]s
`, id, strings.Join(voters, ","), p.client, p.peer, p.quorum, data, replicas, max(1, replicas-1), strings.Join(settings, "\n"))
}
