package child

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// QuickJVM has the options of a JVM that starts quickly on few cores. Benchmarks need others.
const QuickJVM = "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC -Xshare:auto -Xmx512m"

// Java returns the arguments with which java runs a class or source file with the jars of a directory. jvm has the JVM
// options, separated by spaces.
func Java(jars, jvm string, args ...string) []string {
	return slices.Concat([]string{"-cp", filepath.Join(jars, "*")}, strings.Fields(jvm),
		[]string{"-Djava.awt.headless=true", "-Dorg.slf4j.simpleLogger.defaultLogLevel=error"}, args)
}

// Listener is a listener of a Kafka node.
type Listener struct {
	Name, Addr string
	Protocol   string // PLAINTEXT if empty
	Advertised string // Addr if empty
}

// Kafka is an Apache Kafka node that is broker and controller.
type Kafka struct {
	Jars      string     // the directory of its jars
	Java      string     // the path of java; the one in PATH if empty
	Hosts     string     // the JVM's hosts file; it uses the system's resolver if empty
	JVM       string     // JVM options; QuickJVM if empty
	Dir       string     // exists, and receives server.properties and the log directory, data
	Listeners []Listener // the first is also the inter-broker listener
	Settings  []string   // key=value

	// A node of a cluster has the controller addresses of all nodes, and its own index among them. Node IDs start at 1.
	Voters []string
	Index  int
}

// Command writes the node's configuration, formats its log directory unless an earlier run has, and returns its command.
func (k Kafka) Command(ctx context.Context) (*exec.Cmd, error) {
	if k.Voters == nil {
		controller, err := FreeAddr("127.0.0.1")
		if err != nil {
			return nil, err
		}
		k.Voters = []string{controller}
	}
	config := filepath.Join(k.Dir, "server.properties")
	if err := os.WriteFile(config, []byte(k.properties()), 0o600); err != nil {
		return nil, err
	}
	java := cmp.Or(k.Java, "java")
	var hosts []string
	if k.Hosts != "" {
		hosts = []string{"-Djdk.net.hosts.file=" + k.Hosts}
	}
	format := Java(k.Jars, QuickJVM, "kafka.tools.StorageTool", "format", "--ignore-formatted", "-t", "U3RyZWFtQnVzQ2xpZW50cw", "-c", config)
	if out, err := exec.CommandContext(ctx, java, slices.Concat(hosts, format)...).CombinedOutput(); err != nil {
		return nil, fmt.Errorf("format Kafka's log directory: %w: %s", err, out)
	}
	return exec.Command(java, slices.Concat(hosts, Java(k.Jars, cmp.Or(k.JVM, QuickJVM), "kafka.Kafka", config))...), nil
}

func (k Kafka) properties() string {
	var listeners, advertised, protocols, voters []string
	for i, addr := range k.Voters {
		voters = append(voters, fmt.Sprint(i+1, "@", addr))
	}
	for _, l := range k.Listeners {
		listeners = append(listeners, l.Name+"://"+l.Addr)
		advertised = append(advertised, l.Name+"://"+cmp.Or(l.Advertised, l.Addr))
		protocols = append(protocols, l.Name+":"+cmp.Or(l.Protocol, "PLAINTEXT"))
	}
	return strings.Join(append([]string{
		"process.roles=broker,controller",
		fmt.Sprint("node.id=", k.Index+1),
		"controller.quorum.voters=" + strings.Join(voters, ","),
		"controller.listener.names=CONTROLLER",
		"inter.broker.listener.name=" + k.Listeners[0].Name,
		"listeners=" + strings.Join(listeners, ",") + ",CONTROLLER://" + k.Voters[k.Index],
		"advertised.listeners=" + strings.Join(advertised, ","),
		"listener.security.protocol.map=" + strings.Join(protocols, ",") + ",CONTROLLER:PLAINTEXT",
		"log.dirs=" + filepath.Join(k.Dir, "data"),
		"offsets.topic.replication.factor=1",
		"transaction.state.log.replication.factor=1",
		"transaction.state.log.min.isr=1",
		"share.coordinator.state.topic.replication.factor=1",
		"share.coordinator.state.topic.min.isr=1",
	}, k.Settings...), "\n") + "\n"
}
