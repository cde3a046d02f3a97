package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/streambus/streambus/internal/child"
)

// restartDelay is the delay before a node that exited is restarted.
const restartDelay = 5 * time.Second

// supervisor runs a local cluster. Each broker is a child process that dies with this one. A single goroutine owns it.
type supervisor struct {
	log      *slog.Logger
	stderr   io.Writer // takes the nodes' logs
	announce func(addresses string)
	nodes    []*node
	exited   chan *node // nodes whose process has exited; buffered for all nodes
	ready    chan *node
}

// node is one broker of the local cluster.
type node struct {
	id    int
	args  []string
	env   []string
	addrs nodeAddrs

	process  *child.Process // nil while the node is not running
	wasReady bool           // the node has been ready at least once
}

// reap marks a node whose process has exited as stopped, and returns the exit status.
func (n *node) reap() error {
	err := n.process.Err()
	n.process = nil
	return err
}

// startupError reports a node that exited before it was ready. This process exits with the same code.
type startupError struct {
	id  int
	err error
}

func (e startupError) Error() string {
	return fmt.Sprintf("node %d failed to start (%v); see its log lines above", e.id, e.err)
}

// runNodes runs a local cluster of count brokers until ctx is done.
func runNodes(ctx context.Context, o *brokerOptions, log *slog.Logger) error {
	s, count, flags := &o.settings, o.nodes, []string{"--log-level", o.level.String()}
	if o.insecure {
		flags = append(flags, "--insecure")
	}
	nodes, err := planNodes(s, count, flags)
	if err != nil {
		return err
	}
	for _, n := range nodes {
		if err := n.addrs.checkFree(); err != nil {
			return fmt.Errorf("broker %d cannot listen: %w", n.id, err)
		}
	}
	l := &supervisor{log: log, stderr: o.stderr, announce: o.announce, nodes: nodes,
		exited: make(chan *node, count), ready: make(chan *node, count)}
	return l.run(ctx)
}

// run starts the nodes and restarts any that exits, until ctx is done.
func (l *supervisor) run(ctx context.Context) (err error) {
	defer func() { err = errors.Join(err, l.stop()) }()
	for _, n := range l.nodes {
		if err := l.start(n); err != nil {
			return err
		}
	}
	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP)
	defer signal.Stop(hangups)
	back := make(chan *node, len(l.nodes))
	missing := len(l.nodes)
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-hangups:
			l.signal(syscall.SIGHUP)
		case n := <-l.ready:
			if !n.wasReady {
				n.wasReady = true
				missing--
			}
			if missing == 0 {
				missing = -1
				l.logReady()
			}
		case n := <-l.exited:
			err := n.reap()
			if !n.wasReady {
				return startupError{n.id, err}
			}
			l.log.Warn("broker exited; restarting it while the others keep running", "node", n.id, "err", err, "in", restartDelay)
			time.AfterFunc(restartDelay, func() { back <- n })
		case n := <-back:
			if err := l.start(n); err != nil {
				return err
			}
		}
	}
}

// logReady logs the bootstrap servers.
func (l *supervisor) logReady() {
	var all []string
	for _, n := range l.nodes {
		all = append(all, n.addrs.clients)
	}
	l.log.Info(fmt.Sprintf("%d brokers are ready: use any of them as --bootstrap-server; Ctrl-C stops all", len(all)),
		"bootstrap.servers", strings.Join(all, ","))
	l.announce(strings.Join(all, ","))
}

// start runs a node, which reports its readiness as it would to systemd.
func (l *supervisor) start(n *node) error {
	self, err := os.Executable()
	if err != nil {
		return fmt.Errorf("locate the streambus executable: %w", err)
	}
	socket := notifySocketName(n.id)
	notify, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: socket})
	if err != nil {
		return fmt.Errorf("listen for the readiness of node %d: %w", n.id, err)
	}
	cmd := exec.Command(self, n.args...)
	lines := &prefixWriter{to: l.stderr, prefix: fmt.Sprintf("node=%d ", n.id)}
	cmd.Env, cmd.Stderr = append(slices.Clip(n.env), "NOTIFY_SOCKET="+socket), lines
	process, err := child.Start(cmd)
	if err != nil {
		return errors.Join(fmt.Errorf("start node %d: %w", n.id, err), notify.Close())
	}
	n.process = process
	go func() { // exits when the goroutine below closes the socket
		b := make([]byte, 4096)
		for {
			size, err := notify.Read(b)
			if err != nil {
				return
			}
			if slices.Contains(strings.Split(string(b[:size]), "\n"), "READY=1") {
				l.ready <- n
			}
		}
	}()
	go func() { // exits with the process; stop waits for it
		<-process.Exited()
		_, _ = notify.Close(), os.Remove(socket) // an abstract socket has no file
		lines.flush()
		l.exited <- n
	}()
	return nil
}

func (l *supervisor) signal(sig syscall.Signal) {
	for _, n := range l.nodes {
		if n.process != nil {
			n.process.Signal(sig)
		}
	}
}

// stop shuts the nodes down concurrently and returns their errors.
func (l *supervisor) stop() (err error) {
	l.signal(syscall.SIGTERM)
	for slices.ContainsFunc(l.nodes, func(n *node) bool { return n.process != nil }) {
		select {
		case n := <-l.exited:
			if failure := n.reap(); failure != nil && n.wasReady {
				err = errors.Join(err, fmt.Errorf("node %d: %w", n.id, failure))
			}
		case <-l.ready: // became ready during the shutdown
		}
	}
	return err
}

func exitOf(err error) int {
	var x *exec.ExitError
	if errors.As(err, &x) && x.ExitCode() > 0 {
		return x.ExitCode()
	}
	return exitFailure
}

// prefixWriter writes complete lines, each with a prefix.
type prefixWriter struct {
	to     io.Writer
	prefix string
	mu     sync.Mutex
	rest   []byte // incomplete last line; guarded by mu
}

// maxLineBytes is the length at which an unterminated line is split.
const maxLineBytes = 64 << 10

func (p *prefixWriter) Write(b []byte) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.rest = append(p.rest, b...)
	for {
		end := bytes.IndexByte(p.rest, '\n')
		if end < 0 && len(p.rest) < maxLineBytes {
			return len(b), nil
		} else if end < 0 {
			end = len(p.rest) - 1
		}
		line := append([]byte(p.prefix), p.rest[:end+1]...)
		p.rest = p.rest[end+1:]
		if _, err := p.to.Write(line); err != nil { // one write, so that the nodes' lines do not interleave
			return 0, err
		}
	}
}

// flush writes an unterminated last line.
func (p *prefixWriter) flush() {
	if len(p.rest) > 0 {
		_, _ = p.Write([]byte("\n"))
	}
}
