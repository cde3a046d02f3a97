package cluster

import (
	"context"
	"fmt"
	"net"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// node is one broker and the command that starts or restarts it.
type node struct {
	id      int32
	addr    string
	http    string // host:port; empty if there is none
	log     string
	name    string // for messages: "streambus", "Kafka node 2"
	command func() *exec.Cmd

	data   string     // its data directory; StreamBus only
	dataMu sync.Mutex // held while that is damaged, and while the process is restarted; acquired before faultMu

	mu     sync.Mutex
	proc   *process // guarded by mu
	reopen func()   // guarded by mu: reopens the links to the node; nil if they are open

	faultMu sync.Mutex          // held across a failpoint request and its response; acquired before mu
	faults  map[*injection]bool // guarded by faultMu; StreamBus only
}

func (n *node) set(p *process) {
	n.mu.Lock()
	n.proc = p
	n.mu.Unlock()
}

func (n *node) process() *process {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.proc
}

// await waits until the node responds and lists at least this many brokers.
func (n *node) await(ctx context.Context, brokers int) error {
	if err := n.process().awaitReady(ctx, n.name+" on "+n.addr, func() error { return ping(ctx, n.addr, brokers) }); err != nil {
		return err
	}
	return n.awaitFailpoints(ctx)
}

// ping sends ApiVersions to a broker and checks the broker count in its metadata.
func ping(ctx context.Context, addr string, brokers int) error {
	conn, err := (&net.Dialer{Timeout: time.Second}).DialContext(ctx, "tcp", addr)
	if err != nil {
		return err // fail fast while the port is closed
	}
	_ = conn.Close()
	client, err := kgo.NewClient(kgo.SeedBrokers(addr), kgo.RequestRetries(0), kgo.DialTimeout(time.Second), kgo.DisableClientMetrics())
	if err != nil {
		return err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	req := kmsg.NewPtrApiVersionsRequest()
	req.ClientSoftwareName, req.ClientSoftwareVersion = "loadscript", "1"
	if _, err = req.RequestWith(ctx, client); err != nil || brokers < 2 {
		return err
	}
	meta, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, client)
	if err == nil && len(meta.Brokers) < brokers {
		err = fmt.Errorf("%d of %d brokers have registered", len(meta.Brokers), brokers)
	}
	return err
}

// LogHeader is the first line of a node's log. It tells the log from that of a broker that the user ran.
const LogHeader = "# loadscript started this broker\n"

// LogFile returns a node's log path; node 1 uses log unchanged.
func LogFile(log string, id int) string {
	if id == 1 {
		return log
	}
	ext := filepath.Ext(log)
	return fmt.Sprintf("%s-%d%s", strings.TrimSuffix(log, ext), id, ext)
}

// nodes holds a cluster's nodes in ID order.
type nodes []*node

func (ns nodes) addrs() (list []string) {
	for _, n := range ns {
		list = append(list, n.addr)
	}
	return list
}

func (ns nodes) at(addr string) (*node, error) {
	for _, n := range ns {
		if n.addr == addr {
			return n, nil
		}
	}
	return nil, fmt.Errorf("cluster: %s is not a broker of this run, which has %v", addr, ns.addrs())
}

// running returns the node at addr and its process, or an error if it has exited.
func (ns nodes) running(addr string) (*node, *process, error) {
	n, err := ns.at(addr)
	if err != nil {
		return nil, nil, err
	}
	p := n.process()
	if !p.Running() {
		return nil, nil, fmt.Errorf("cluster: %s on %s is already down", n.name, addr)
	}
	return n, p, nil
}
