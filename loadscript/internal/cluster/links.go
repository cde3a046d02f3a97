package cluster

import (
	"fmt"
	"runtime"

	"github.com/streambus/streambus/loadscript/internal/cluster/proxy"
)

// CanLink says whether Options.Links works on this system. Each link has its own loopback address, and only Linux
// answers at all of 127.0.0.0/8 without configuration.
const CanLink = runtime.GOOS == "linux"

// linkAddr returns the host of the link from one node to another.
func linkAddr(from, to int) string { return fmt.Sprintf("127.77.%d.%d", from, to) }

// closeLinks makes the links to a node refuse connections until it restarts, as its own port does. Peers rely on that
// to tell a crashed broker from an unresponsive one, and fail over immediately.
func (c *Cluster) closeLinks(n *node) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if c.peers != nil && n.reopen == nil {
		n.reopen = c.peers.Apply(proxy.Rule{Match: func(l *proxy.Link) bool { return l.To == n.id }, Dead: true})
	}
}

// reopenLinks undoes closeLinks.
func (n *node) reopenLinks() {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.reopen != nil {
		n.reopen()
		n.reopen = nil
	}
}

// openLinks opens a link from each node to each port of every other node. It returns nil without Options.Links or with
// one node. On error it also returns the links opened so far.
func openLinks(o *Options, ports func(to int) []int) (*proxy.Net, error) {
	if !o.Links || o.Nodes < 2 {
		return nil, nil
	}
	links := proxy.NewNet(nil)
	for from := 1; from <= o.Nodes; from++ {
		for to := 1; to <= o.Nodes; to++ {
			if from == to {
				continue
			}
			for _, port := range ports(to) {
				if _, err := links.Between(int32(from), int32(to), fmt.Sprintf("%s:%d", linkAddr(from, to), port),
					fmt.Sprintf("127.0.0.1:%d", port)); err != nil {
					return links, fmt.Errorf("cluster: the link from node %d to node %d: %w", from, to, err)
				}
			}
		}
	}
	return links, nil
}
