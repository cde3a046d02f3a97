package cluster

import (
	"context"
	"fmt"
	"time"

	"github.com/streambus/streambus/loadscript/internal/plan/pace"
)

// Down reports whether the broker at addr has exited.
func (c *Cluster) Down(addr string) bool {
	n, err := c.nodes.at(addr)
	return err == nil && !n.process().Running()
}

// Kill sends SIGKILL to the broker at addr and waits for it to exit.
func (c *Cluster) Kill(addr string) error {
	n, p, err := c.nodes.running(addr)
	if err == nil {
		c.closeLinks(n) // first, because peers redial as soon as their connections break
		p.kill()
	}
	return err
}

// Shutdown stops the broker at addr gracefully. After the timeout it kills the broker and returns an error.
func (c *Cluster) Shutdown(addr string) error {
	n, p, err := c.nodes.running(addr)
	if err != nil {
		return err
	}
	defer c.closeLinks(n)
	if !p.terminate(c.opts.Stop) {
		p.kill()
		return fmt.Errorf("cluster: %s on %s did not exit within %s of SIGTERM and was killed", n.name, addr, c.opts.Stop)
	}
	return nil
}

// Launch restarts the broker at addr with the same address and data, and waits until it is ready. Like a process
// supervisor, it keeps restarting a broker that exits on a full disk, until there is space or ctx ends. It only waits for a
// broker that is running, because faults can overlap, and another may have restarted it.
func (c *Cluster) Launch(ctx context.Context, addr string) error {
	n, err := c.nodes.at(addr)
	if err != nil {
		return err
	}
	for {
		err := c.launch(ctx, n)
		if err == nil || !n.process().failedOnFullDisk() {
			return err
		}
		if pace.Sleep(ctx, relaunchDelay) != nil {
			return err
		}
	}
}

// relaunchDelay is the pause before restarting a broker whose disk is full.
const relaunchDelay = 500 * time.Millisecond

func (c *Cluster) launch(ctx context.Context, n *node) error {
	n.dataMu.Lock() // until it is ready, so that a late rollback does not fail this restart
	defer n.dataMu.Unlock()
	if !n.process().Running() {
		n.reopenLinks()
		if err := c.spawn(n); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, c.opts.Ready)
	defer cancel()
	if err := n.await(ctx, 1); err != nil {
		return err
	}
	n.process().ready.Store(true)
	return nil
}

// Pause suspends the broker at addr with SIGSTOP. Its connections stay open.
func (c *Cluster) Pause(ctx context.Context, addr string) error {
	_, p, err := c.nodes.running(addr)
	if err != nil {
		return err
	}
	return p.freeze(ctx, true)
}

// Resume continues a paused broker. It does nothing if the broker was killed meanwhile.
func (c *Cluster) Resume(ctx context.Context, addr string) error {
	n, err := c.nodes.at(addr)
	if err != nil {
		return err
	}
	p := n.process()
	err = p.freeze(ctx, false)
	if !p.Running() {
		return nil
	}
	return err
}
