//go:build linux

package harness

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/streambus/streambus/internal/child"
)

// Command returns the command of a server that keeps its files in dir, which exists, and listens at addr.
type Command func(dir, addr string) (*exec.Cmd, error)

// NeverFlush is a value of flush.messages that no run reaches. StreamBus then acknowledges without flushing, as Kafka does
// by default.
const NeverFlush = "1000000000000"

// PageCache is the broker setting that applies NeverFlush to all topics.
const PageCache = "log.flush.interval.messages=" + NeverFlush

// StreamBus returns the command of a broker with a plaintext listener and no HTTP listener, unless settings say
// otherwise.
func StreamBus(program string, settings ...string) Command {
	return func(dir, addr string) (*exec.Cmd, error) {
		own := []string{"listeners=PLAINTEXT://" + addr, "http.listeners="}
		return child.Broker(program, filepath.Join(dir, "data"), append(own, settings...)...), nil
	}
}

// The JVM options of Kafka 4.x's start scripts (bin/kafka-server-start.sh, bin/kafka-run-class.sh).
const (
	KafkaHeap = "-Xmx1G -Xms1G"
	KafkaJVM  = "-server -XX:+UseG1GC -XX:MaxGCPauseMillis=20 -XX:InitiatingHeapOccupancyPercent=35 -XX:+ExplicitGCInvokesConcurrent"
)

// KafkaNoDelays makes Kafka remove a deleted topic's files immediately, and use StreamBus's initial rebalance delay.
const KafkaNoDelays = "log.segment.delete.delay.ms=1 log.initial.task.delay.ms=1 group.initial.rebalance.delay.ms=500"

// Kafka returns the command of an Apache Kafka node that is broker and controller. Building the command formats the
// node's log directory.
func Kafka(jars string, settings ...string) Command {
	return func(dir, addr string) (*exec.Cmd, error) {
		return child.Kafka{Jars: jars, JVM: KafkaHeap + " " + KafkaJVM, Dir: dir,
			Listeners: []child.Listener{{Name: "PLAINTEXT", Addr: addr}},
			Settings:  append(strings.Fields(KafkaNoDelays), settings...)}.Command(context.Background())
	}
}

// StreamBusCluster returns the commands of n brokers that bootstrap a cluster.
func StreamBusCluster(program string, n int, settings ...string) (commands []Command, err error) {
	peers, err := freeAddrs(n)
	for i, peer := range peers {
		commands = append(commands, func(dir, addr string) (*exec.Cmd, error) {
			own := child.Member{ID: i + 1, Client: addr, Peer: peer}.Settings(peers...)
			return StreamBus(program, append(own, settings...)...)(dir, addr)
		})
	}
	return commands, err
}

// KafkaCluster returns the commands of n Apache Kafka nodes, each of them broker and controller. Replication has a
// listener of its own, and so its own network threads.
func KafkaCluster(jars string, n int, settings ...string) (commands []Command, err error) {
	addrs, err := freeAddrs(2 * n)
	if err != nil {
		return nil, err
	}
	peers, controllers, voters := addrs[:n], addrs[n:], make([]string, n)
	for i := range n {
		voters[i] = fmt.Sprintf("%d@%s", i+1, controllers[i])
		commands = append(commands, func(dir, addr string) (*exec.Cmd, error) {
			advertised := child.Member{Client: addr, Peer: peers[i]}.Listeners()
			own := []string{ // these override the settings of a single node
				fmt.Sprint("node.id=", i+1), "controller.quorum.voters=" + strings.Join(voters, ","),
				"listeners=" + advertised + ",CONTROLLER://" + controllers[i], "advertised.listeners=" + advertised,
				"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,BROKERS:PLAINTEXT,CONTROLLER:PLAINTEXT",
				"inter.broker.listener.name=BROKERS",
				"initial.broker.registration.timeout.ms=600000", // the first node waits while the others start
			}
			return Kafka(jars, append(own, settings...)...)(dir, addr)
		})
	}
	return commands, nil
}

func freeAddrs(n int) (addrs []string, err error) {
	addrs = make([]string, n)
	for i := range addrs {
		if addrs[i], err = FreeAddr(); err != nil {
			return nil, err
		}
	}
	return addrs, nil
}

// FreeAddr returns a loopback address for a server to listen at.
func FreeAddr() (string, error) { return child.FreeAddr("127.0.0.1") }
