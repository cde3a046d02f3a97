package cluster

import (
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
	return "", fmt.Errorf("%w next to loadscript or in PATH. Install it with `go install github.com/streambus/streambus/broker/cmd/streambus@latest`, "+
		"set --streambus PATH, or use a running cluster with --brokers HOST:PORT", ErrNoBinary)
}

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
	var members child.Cluster
	for p := range slices.Chunk(free, portsPerNode) {
		members = append(members, child.Member{ID: len(members) + 1, Client: child.Loopback(p[0]), Peer: child.Loopback(p[1])})
	}
	peerPort := func(id int) int { return free[(id-1)*portsPerNode+1] }
	links, err = openLinks(o, func(to int) []int { return []int{peerPort(to)} })
	if err != nil {
		return nil, links, err
	}
	for i, m := range members {
		n := &node{
			id: int32(m.ID), addr: m.Client, http: child.Loopback(free[i*portsPerNode+2]),
			log: LogFile(o.Log, m.ID), name: binary, data: filepath.Join(root, fmt.Sprint("data", m.ID)),
			faults: map[*injection]bool{},
		}
		settings := []string{"http.listeners=http://" + n.http, "group.initial.rebalance.delay.ms=100", "commit.log.file.bytes=67108864"}
		if len(members) == 1 {
			settings = append(settings, "listeners=PLAINTEXT://"+m.Client)
		} else {
			settings = append(settings, members.Settings(m)...)
		}
		if links != nil {
			var overrides []string
			for _, to := range members {
				if to != m {
					overrides = append(overrides, fmt.Sprintf("%s=%s:%d", to.Peer, linkAddr(m.ID, to.ID), peerPort(to.ID)))
				}
			}
			settings = append(settings, "inter.broker.address.overrides="+strings.Join(overrides, ","))
		}
		n.command = func() *exec.Cmd { return brokerCommand(binary, n.data, slices.Concat(settings, o.Config)) }
		list = append(list, n)
	}
	return list, links, nil
}

// brokerCommand returns the command of a broker. It withholds KAFKA_ variables, which describe some other broker.
func brokerCommand(binary, dataDir string, settings []string) *exec.Cmd {
	cmd := child.Broker(binary, dataDir, settings...)
	cmd.Env = slices.DeleteFunc(cmd.Environ(), func(kv string) bool { return strings.HasPrefix(kv, "KAFKA_") })
	return cmd
}
