package cluster

import (
	"fmt"

	"github.com/streambus/streambus/loadscript/internal/proxy"
)

// linkAddr is the host of the link by which node from reaches node to.
func linkAddr(from, to int) string { return fmt.Sprintf("127.77.%d.%d", from, to) }

// closeLinks has the links to a node refuse connections until it is started again, as its own port does. By that brokers tell one that has ended from
// one that is silent, and take over at once.
func (c *Cluster) closeLinks(n *node) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if c.peers != nil && n.reopen == nil {
		n.reopen = c.peers.Apply(proxy.Rule{Match: func(l *proxy.Link) bool { return l.To == n.id }, Dead: true})
	}
}

// reopenLinks ends that.
func (n *node) reopenLinks() {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.reopen != nil {
		n.reopen()
		n.reopen = nil
	}
}

// openLinks opens links by which each node reaches the ports of each other one. They are nil if nobody asks for them, or there is one node. After
// an error those that were opened are there all the same.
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
				if _, err := links.Between(int32(from), int32(to), fmt.Sprintf("%s:%d", linkAddr(from, to), port), fmt.Sprintf("127.0.0.1:%d", port)); err != nil {
					return links, fmt.Errorf("cluster: the link from node %d to node %d: %w", from, to, err)
				}
			}
		}
	}
	return links, nil
}
