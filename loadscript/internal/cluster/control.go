package cluster

import (
	"context"
	"fmt"
	"time"

	"github.com/streambus/streambus/loadscript/internal/pace"
)

// Down says whether the process of the broker at addr has ended.
func (c *Cluster) Down(addr string) bool {
	n, err := c.nodes.at(addr)
	return err == nil && n.process().gone()
}

// Kill ends the process of the broker at addr as a kill -9 does. It is gone when Kill returns.
func (c *Cluster) Kill(addr string) error {
	n, p, err := c.nodes.running(addr)
	if err == nil {
		c.closeLinks(n) // first: the others dial again the moment that their connections break
		p.kill()
	}
	return err
}

// Shutdown asks the broker at addr to end, and waits. One that does not end in time is killed, and that is an error.
func (c *Cluster) Shutdown(addr string) error {
	n, p, err := c.nodes.running(addr)
	if err != nil {
		return err
	}
	defer c.closeLinks(n)
	if !p.terminate(c.opts.Stop) {
		p.kill()
		return fmt.Errorf("cluster: %s on %s did not end within %s of SIGTERM and was killed", n.name, addr, c.opts.Stop)
	}
	return nil
}

// Launch starts the broker at addr again, with the same address and data, and waits until it answers. One that ends because its disk is
// full is started again and again until there is room, or ctx ends, as whoever watches over brokers would.
func (c *Cluster) Launch(ctx context.Context, addr string) error {
	n, err := c.nodes.at(addr)
	if err != nil {
		return err
	}
	if p := n.process(); !p.gone() {
		return fmt.Errorf("cluster: %s on %s runs already", n.name, addr)
	}
	for {
		err := c.launch(ctx, n)
		if err == nil || !n.process().starved() {
			return err
		}
		if pace.Sleep(ctx, relaunch) != nil {
			return err
		}
	}
}

// relaunch is how long a broker that found no room is left alone.
const relaunch = 500 * time.Millisecond

func (c *Cluster) launch(ctx context.Context, n *node) error {
	n.reopenLinks()
	if err := c.spawn(n); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, c.opts.Ready)
	defer cancel()
	if err := n.await(ctx, 1); err != nil {
		return err
	}
	n.process().ready.Store(true)
	return nil
}

// Pause stops the process of the broker at addr where it is (SIGSTOP): its connections stay open and say nothing.
func (c *Cluster) Pause(ctx context.Context, addr string) error {
	_, p, err := c.nodes.running(addr)
	if err != nil {
		return err
	}
	return p.freeze(ctx, true)
}

// Resume lets it go on. One that was killed meanwhile has nothing left to go on with.
func (c *Cluster) Resume(ctx context.Context, addr string) error {
	n, err := c.nodes.at(addr)
	if err != nil {
		return err
	}
	p := n.process()
	if err = p.freeze(ctx, false); p.gone() {
		return nil
	}
	return err
}
