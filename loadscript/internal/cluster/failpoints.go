package cluster

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"sync"
	"time"
)

// failpointsVariable tells a StreamBus broker the file descriptor on which its parent controls disk and clock faults.
// broker/internal/server/failpoint defines the protocol.
const failpointsVariable = "STREAMBUS_FAILPOINTS"

// childFD is the child's descriptor for the first of exec.Cmd.ExtraFiles.
const childFD = 3

// injection is a set of disk and clock faults. The zero value injects nothing.
type injection struct {
	delay time.Duration // added to each write and flush
	full  bool          // the disk is full
	skew  time.Duration // clock offset; positive is ahead
}

// maxDelay and maxSkew are the largest values that a broker accepts.
const (
	maxDelay = time.Hour
	maxSkew  = 10 * 365 * 24 * time.Hour
)

// and combines the injections of two faults on the same broker.
func (f injection) and(o injection) injection {
	return injection{min(f.delay+o.delay, maxDelay), f.full || o.full, max(min(f.skew+o.skew, maxSkew), -maxSkew)}
}

// hits counts the operations that faults affected since the broker started.
type hits struct {
	slowed, refused int64
	misled          int64 // skewed clock reads
}

// failpointConn is the connection to one process's failpoints. Responses arrive in request order.
type failpointConn struct {
	mu    sync.Mutex
	conn  net.Conn
	in    *bufio.Reader
	id    uint64 // of the latest request
	acked uint64 // ID of the latest response
	last  hits   // from the latest response
}

// newFailpointConn returns a connection and the child's end, which the caller closes after starting the child.
func newFailpointConn() (*failpointConn, *os.File, error) {
	fds, err := socketpair()
	if err != nil {
		return nil, nil, fmt.Errorf("cluster: create failpoint connection: %w", os.NewSyscallError("socketpair", err))
	}
	own, child := os.NewFile(uintptr(fds[0]), "failpoints"), os.NewFile(uintptr(fds[1]), "failpoints")
	conn, err := net.FileConn(own) // duplicates the descriptor
	_ = own.Close()
	if err != nil {
		_ = child.Close()
		return nil, nil, fmt.Errorf("cluster: create failpoint connection: %w", err)
	}
	return &failpointConn{conn: conn, in: bufio.NewReader(conn)}, child, nil
}

// send sets the injected faults without waiting for the response.
func (p *failpointConn) send(f injection) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.write(f)
}

func (p *failpointConn) write(f injection) error {
	p.id++
	_ = p.conn.SetWriteDeadline(time.Now().Add(responseTimeout)) // an error shows up in the write
	_, err := fmt.Fprintf(p.conn, "%d delay=%s full=%t skew=%s\n", p.id, f.delay, f.full, f.skew)
	return err
}

// responseTimeout is the default wait for a response, generous enough for a busy machine. A paused broker does not
// respond until it resumes.
const responseTimeout = 10 * time.Second

// set is like send, but waits until the faults are in effect.
func (p *failpointConn) set(ctx context.Context, f injection) (hits, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if err := p.write(f); err != nil {
		return hits{}, err
	}
	return p.readResponse(ctx)
}

// settled waits until the latest request is in effect.
func (p *failpointConn) settled(ctx context.Context) (hits, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.readResponse(ctx)
}

// readResponse reads up to the response to the latest request. The caller holds mu.
func (p *failpointConn) readResponse(ctx context.Context) (hits, error) {
	until, limited := ctx.Deadline()
	if !limited {
		until = time.Now().Add(responseTimeout)
	}
	_ = p.conn.SetReadDeadline(until) // an error shows up in the read
	for p.acked < p.id {
		line, err := p.in.ReadString('\n')
		if errors.Is(err, os.ErrDeadlineExceeded) {
			return hits{}, errNoResponse
		} else if err != nil {
			return hits{}, err
		}
		if p.acked, p.last, err = parseResponse(strings.TrimSuffix(line, "\n")); err != nil {
			return hits{}, err
		}
	}
	return p.last, nil
}

var errNoResponse = errors.New("the broker does not respond")

// parseResponse parses one response line.
func parseResponse(line string) (id uint64, s hits, err error) {
	n, err := fmt.Sscanf(line, "%d ok slowed=%d refused=%d misled=%d", &id, &s.slowed, &s.refused, &s.misled)
	if n == 4 && err == nil && min(s.slowed, s.refused, s.misled) >= 0 {
		return id, s, nil
	}
	return id, hits{}, fmt.Errorf("unexpected response %q", line)
}

func (p *failpointConn) close() { _ = p.conn.Close() }

// Disk delays each write and flush of the broker at addr, fills its disk, or both, until heal is called. The fault
// survives restarts, and concurrent faults add up. It is in effect when Disk returns and removed when heal returns.
// heal returns the number of delayed operations or rejected allocations, or -1 if the broker exited meanwhile.
func (c *Cluster) Disk(ctx context.Context, addr string, delay time.Duration,
	full bool) (heal func(context.Context) (affected int64, err error), err error) {
	affected := func(s hits) int64 { return s.slowed }
	if full {
		affected = func(s hits) int64 { return s.refused }
	}
	return c.inject(ctx, addr, injection{delay: delay, full: full}, affected)
}

// Clock shifts the clock of the broker at addr by skew, and otherwise works like Disk. heal returns the number of
// skewed clock reads.
func (c *Cluster) Clock(ctx context.Context, addr string,
	skew time.Duration) (heal func(context.Context) (affected int64, err error), err error) {
	return c.inject(ctx, addr, injection{skew: skew}, func(s hits) int64 { return s.misled })
}

func (c *Cluster) inject(ctx context.Context, addr string, f injection,
	affected func(hits) int64) (heal func(context.Context) (int64, error), err error) {
	n, p, err := c.nodes.running(addr)
	if err != nil {
		return nil, err
	}
	if p.failpoints == nil {
		return nil, fmt.Errorf("cluster: %s was started without failpoints, so disk and clock faults are not supported", n.name)
	}
	p, before, err := n.updateFaults(ctx, func() { n.faults[&f] = true })
	if err != nil {
		_, _, _ = n.updateFaults(ctx, func() { delete(n.faults, &f) }) // undo it in case the broker received it
		return nil, fmt.Errorf("cluster: failpoints of %s on %s: %w", n.name, addr, err)
	}
	return func(ctx context.Context) (int64, error) {
		now, after, err := n.updateFaults(ctx, func() { delete(n.faults, &f) })
		switch {
		case !now.Running():
			return -1, nil // the fault is gone at the next start
		case err != nil:
			return -1, fmt.Errorf("cluster: failpoints of %s on %s: %w", n.name, addr, err)
		case now != p:
			return -1, nil
		}
		return affected(after) - affected(before), nil
	}, nil
}

// updateFaults applies change to the node's faults and sends the result to its process.
func (n *node) updateFaults(ctx context.Context, change func()) (p *process, s hits, err error) {
	n.faultMu.Lock()
	defer n.faultMu.Unlock()
	change()
	p = n.process() // faultMu blocks restarts
	if !p.Running() {
		return p, s, errors.New("the broker has exited")
	}
	s, err = p.failpoints.set(ctx, n.fault())
	if err != nil && !errors.Is(err, errNoResponse) { // a broken connection means that the broker is exiting
		select {
		case <-p.Exited():
		case <-time.After(stateLimit):
		}
	}
	return p, s, err
}

// fault returns the node's combined faults. The caller holds faultMu.
func (n *node) fault() (all injection) {
	for f := range n.faults {
		all = all.and(*f)
	}
	return all
}

// spawnWithFailpoints starts a broker with failpoints. The first request on its connection carries the active faults.
func (n *node) spawnWithFailpoints(onCrash func(*process)) error {
	n.faultMu.Lock() // keep the faults unchanged until the process is attached to the node
	defer n.faultMu.Unlock()
	line, child, err := newFailpointConn()
	if err != nil {
		return err
	}
	defer child.Close()
	cmd := n.command()
	cmd.ExtraFiles = []*os.File{child}
	cmd.Env = append(cmd.Environ(), fmt.Sprintf("%s=%d", failpointsVariable, childFD))
	p := &process{failpoints: line, diskFull: n.fault().full, onCrash: onCrash}
	if err = line.send(n.fault()); err == nil {
		err = p.spawn(cmd, n.log)
	}
	if err != nil {
		line.close()
		return err
	}
	n.set(p)
	return nil
}

// awaitFailpoints waits for the response to the first request, which the broker handles before anything else.
func (n *node) awaitFailpoints(ctx context.Context) error {
	p := n.process()
	if p.failpoints == nil {
		return nil
	}
	if _, err := p.failpoints.settled(ctx); err != nil {
		return fmt.Errorf("cluster: %s does not support the disk and clock failpoints that this script's faults need: %w; use the streambus binary that came with this loadscript", n.name, err)
	}
	return nil
}
