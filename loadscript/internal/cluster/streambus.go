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

// Find returns the streambus binary: the requested path, else the one next to this program, else the one in PATH.
func Find(requested string) (string, error) {
	if requested != "" {
		path, err := exec.LookPath(requested)
		if err != nil {
			return "", fmt.Errorf("%w at %s: %w", ErrNoBinary, requested, err)
		}
		return path, nil
	}
	if self, err := os.Executable(); err == nil {
		if self, err = filepath.EvalSymlinks(self); err == nil {
			if path, err := exec.LookPath(filepath.Join(filepath.Dir(self), "streambus")); err == nil {
				return path, nil
			}
		}
	}
	if path, err := exec.LookPath("streambus"); err == nil {
		return path, nil
	}
	return "", fmt.Errorf("%w next to loadscript or in PATH. Build it with `go build -o bin/ ./broker/cmd/streambus ./loadscript/cmd/loadscript`, "+
		"set --streambus PATH, or use a running cluster with --brokers HOST:PORT", ErrNoBinary)
}

// streamBusNode holds a node's loopback ports.
type streamBusNode struct{ client, peer, web int }

// streamBusNodes creates a standalone broker or a cluster. inter.broker.address.overrides routes each node's peer
// traffic through the links:
//
//	node 1 dials 127.77.1.2, port P2 -----> node 2 on 127.0.0.1, port P2
func streamBusNodes(_ context.Context, o *Options, root string, free []int) (list nodes, links *proxy.Net, err error) {
	binary, err := Find(o.Binary)
	if err != nil {
		return nil, nil, err
	}
	o.Binary = binary
	var ports []streamBusNode
	for p := range slices.Chunk(free, 3) {
		ports = append(ports, streamBusNode{p[0], p[1], p[2]})
	}
	if links, err = openLinks(o, func(to int) []int { return []int{ports[to-1].peer} }); err != nil {
		return nil, links, err
	}
	for i, p := range ports {
		id := i + 1
		n := &node{
			id: int32(id), addr: fmt.Sprintf("127.0.0.1:%d", p.client), http: fmt.Sprintf("127.0.0.1:%d", p.web),
			log: logFile(o.Log, id), name: binary, data: filepath.Join(root, fmt.Sprint("data", id)),
			faults: map[*injection]bool{},
		}
		args := []string{"broker", "--data-dir", n.data}
		for _, s := range slices.Concat([]string{"http.listeners=http://" + n.http,
			"group.initial.rebalance.delay.ms=100", "commit.log.file.bytes=67108864"},
			streamBusConfig(id, ports, links != nil), o.Config) {
			args = append(args, "--set", s)
		}
		n.command = func() *exec.Cmd { return brokerCommand(binary, args) }
		list = append(list, n)
	}
	return list, links, nil
}

// streamBusConfig returns a node's listener and cluster settings. If linked, it reaches its peers through the links.
func streamBusConfig(id int, ports []streamBusNode, linked bool) []string {
	clients := fmt.Sprintf("listeners=PLAINTEXT://127.0.0.1:%d", ports[id-1].client)
	if len(ports) == 1 {
		return []string{clients}
	}
	var servers, overrides []string
	for i, p := range ports {
		servers = append(servers, fmt.Sprintf("127.0.0.1:%d", p.peer))
		if linked && i+1 != id {
			overrides = append(overrides, fmt.Sprintf("127.0.0.1:%d=%s:%[1]d", p.peer, linkAddr(id, i+1)))
		}
	}
	replicas := min(3, len(ports))
	return []string{
		fmt.Sprint("node.id=", id), clients + ",BROKERS://" + servers[id-1],
		"listener.security.protocol.map=BROKERS:PLAINTEXT", "inter.broker.listener.name=BROKERS",
		"controller.quorum.bootstrap.servers=" + strings.Join(servers, ","),
		"inter.broker.address.overrides=" + strings.Join(overrides, ","),
		fmt.Sprint("default.replication.factor=", replicas), fmt.Sprint("min.insync.replicas=", max(1, replicas-1)),
	}
}

// brokerCommand returns the command of a broker. It withholds KAFKA_ variables, which describe some other broker.
func brokerCommand(binary string, args []string) *exec.Cmd {
	cmd := exec.Command(binary, args...)
	cmd.Env = slices.DeleteFunc(cmd.Environ(), func(kv string) bool { return strings.HasPrefix(kv, "KAFKA_") })
	return cmd
}
