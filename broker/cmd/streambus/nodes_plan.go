package main

import (
	"errors"
	"fmt"
	"math"
	"net"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/streambus/streambus/broker/internal/base/memory"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/internal/child"
)

const (
	maxNodes  = 9   // on one host
	portsStep = 100 // distance between the nodes' ports: 9092, 9192, 9292
)

// planNodes computes each node's command line. The user's settings apply to all nodes, and flags are passed through.
func planNodes(s *settings, count int, flags []string) ([]*node, error) {
	if count < 1 || count > maxNodes {
		return nil, fmt.Errorf("%w: --nodes %d: want 1 to %d; run a larger cluster on several hosts", errUsage, count, maxNodes)
	}
	// A standalone configuration rejects a replication factor above 1, so override it while validating the rest.
	base, err := (&settings{dev: s.dev, file: s.file, dataDir: s.dataDir, set: append(slices.Clip(s.set), "default.replication.factor=1")}).load()
	if err != nil {
		return nil, err
	}
	dir := base.DataDir()
	if dir == "" {
		return nil, errNoDataDir
	}
	if v := base.Value("advertised.listeners"); v.Source != config.Default {
		return nil, fmt.Errorf("%w: %s: advertised.listeners = %q: the brokers of --nodes cannot share one address; remove the setting",
			config.ErrInvalid, v.Source, v.Raw)
	}
	if err := checkNodesDir(dir, count); err != nil {
		return nil, err
	}
	addrs := make([]nodeAddrs, count)
	servers := make([]string, count)
	for i := range addrs {
		if addrs[i], err = addrsOf(base, i); err != nil {
			return nil, err
		}
		servers[i] = addrs[i].peers
	}
	if at, _, on := base.Bucket(); on && base.Value("remote.storage.url").Raw == "" { // the brokers must share the directory
		s = &settings{dev: s.dev, file: s.file, dataDir: s.dataDir, set: append(slices.Clip(s.set), "remote.storage.url="+at.Dir)}
	}
	protocols := base.Value("listener.security.protocol.map").Raw + "," + child.PeerListener + ":PLAINTEXT"
	nodes := make([]*node, count)
	for i, p := range addrs {
		own := settings{dev: s.dev, file: s.file, dataDir: filepath.Join(dir, strconv.Itoa(i+1)), set: slices.Concat(
			s.set, child.Join(i+1, servers...), []string{"listeners=" + p.listeners, "http.listeners=" + p.http,
				"web.listeners=" + p.web, "listener.security.protocol.map=" + protocols})}
		c, err := own.load()
		if err != nil {
			return nil, err
		}
		for _, setting := range child.Replication(count) {
			if key, _, _ := strings.Cut(setting, "="); c.Value(key).Source == config.Default {
				own.set = append(own.set, setting)
			}
		}
		nodes[i] = &node{id: i + 1, args: append(own.args(), flags...), env: environment(count), addrs: p}
	}
	return nodes, nil
}

// args returns the command line of a broker with these settings.
func (s *settings) args() []string {
	out := child.BrokerArgs(s.dataDir, s.set...)
	if s.dev {
		out = append(out, "--dev")
	}
	if s.file != "" {
		out = append(out, "--config", s.file)
	}
	return out
}

// checkNodesDir rejects a data directory that holds a standalone broker, or more than count nodes.
func checkNodesDir(dir string, count int) error {
	if holdsBroker(dir) {
		return fmt.Errorf("%w: %s holds the data of one broker: omit --nodes, or choose another directory for the cluster",
			config.ErrInvalid, dir)
	}
	if n := nodesIn(dir); n > count {
		return fmt.Errorf("%w: %s holds the data of %d brokers: pass --nodes %d, or choose another directory", config.ErrInvalid, dir, n, n)
	}
	return nil
}

func holdsBroker(dir string) bool {
	info, err := os.Stat(filepath.Join(dir, "commit"))
	return err == nil && info.IsDir()
}

// nodesIn returns the number of nodes that have their data in dir.
func nodesIn(dir string) (n int) {
	for holdsBroker(filepath.Join(dir, strconv.Itoa(n+1))) {
		n++
	}
	return n
}

// nodeAddrs are the addresses that one node listens on.
type nodeAddrs struct {
	listeners string // value of the setting
	clients   string // host:port of the first client listener
	peers     string // host:port of the inter-broker listener
	http, web string // values of the settings
}

// addrsOf returns the addresses of node i, counted from 0. Its ports are the configured ones plus i*portsStep. The
// inter-broker listener takes the port after the highest client port.
func addrsOf(c *config.Config, i int) (p nodeAddrs, err error) {
	peerPort := 0
	var all []string
	for _, l := range c.Listeners() {
		if l.InterBroker {
			continue
		}
		if l.Bind.Port != 0 {
			peerPort = max(peerPort, l.Bind.Port+1)
		}
		at, err := portOf(l.Bind, i)
		if err != nil {
			return p, err
		}
		all = append(all, l.Name+"://"+at)
		if p.clients == "" {
			p.clients = at
		}
	}
	if p.peers, err = portOf(config.Endpoint{Host: "127.0.0.1", Port: peerPort}, i); err != nil {
		return p, err
	}
	p.listeners = strings.Join(append(all, child.PeerListener+"://"+p.peers), ",")
	if e, serves, _ := c.HTTP(); serves {
		at, err := portOf(e, i)
		if err != nil {
			return p, err
		}
		p.http = strings.ToLower(e.Name) + "://" + at
	}
	if e, serves, explicit := c.Web(); serves {
		at, err := portOf(e, i)
		if err == nil && !explicit && inUse(at) { // as a single broker does
			at, err = portOf(config.Endpoint{Host: e.Host}, i)
		}
		if err != nil {
			return p, err
		}
		p.web = strings.ToLower(e.Name) + "://" + at
	}
	return p, nil
}

// inUse reports whether another program listens on an address. The broker reports any other error.
func inUse(address string) bool {
	ln, err := net.Listen("tcp", address)
	if err == nil {
		err = ln.Close()
	}
	return errors.Is(err, syscall.EADDRINUSE)
}

// checkFree reports a port that is in use. It runs before any node starts, because a node's own error would name
// derived settings that the user never wrote.
func (p nodeAddrs) checkFree() error {
	for _, l := range append(strings.Split(p.listeners, ","), p.http) {
		_, at, serves := strings.Cut(l, "://")
		if !serves || !inUse(at) {
			continue
		}
		key, value := "listeners", p.listeners
		if l == p.http {
			key, value = "http.listeners", p.http
		}
		name, _, _ := strings.Cut(value, "://")
		return fmt.Errorf("%s is in use by another program (another broker?); stop it, or choose another base port: --set %s=%s://127.0.0.1:PORT", at, key, name)
	}
	return nil
}

// portOf returns node i's address for e. It resolves port 0 to a free port now, because the other nodes must know it in
// advance.
func portOf(e config.Endpoint, i int) (string, error) {
	if e.Port == 0 {
		return child.FreeAddr(e.Host)
	}
	if e.Port += i * portsStep; e.Port > math.MaxUint16 {
		return "", fmt.Errorf("%w: the ports of --nodes are %d apart, and port %d is out of range: choose a lower base port",
			config.ErrInvalid, portsStep, e.Port)
	}
	return e.Addr(), nil
}

// environment returns a node's environment: this process's, with an equal share of its memory limit.
func environment(count int) []string {
	env := os.Environ()
	if bytes := min(memory.Limit(os.DirFS("/")).Bytes, debug.SetMemoryLimit(-1)); bytes != math.MaxInt64 {
		env = append(env, fmt.Sprint("GOMEMLIMIT=", bytes/int64(count)))
	}
	return env
}
