package brokertest

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/broker"
	"github.com/streambus/streambus/broker/internal/testsupport/freeport"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/internal/child"
)

// Broker is one broker of a Cluster. It keeps its ID, address and data across restarts.
type Broker struct {
	c       *Cluster
	member  child.Member
	webPort int
	dir     string
	memory  *disk.Mem // nil with OnDisk
	faults  disk.Failpoints
	fault   disk.Fault

	broker *broker.Broker // nil while it is down
	killed *atomic.Bool   // of the current run: its disk operations fail, and it logs nothing
}

func newBroker(c *Cluster, m child.Member) *Broker {
	b := &Broker{c: c, member: m, webPort: freeport.Find(c.t, 1)[0]}
	if c.o.onDisk {
		b.dir = c.tempDir()
	} else {
		b.dir, b.memory = "/data", disk.NewMem()
	}
	return b
}

// ID returns the broker's node.id.
func (b *Broker) ID() int { return b.member.ID }

// Addr returns the address for clients, as host:port.
func (b *Broker) Addr() string { return b.member.Client }

// Running reports whether the broker has been started and not stopped.
func (b *Broker) Running() bool { return b.broker != nil }

// Kill stops the broker like kill -9: connections close, and it writes nothing more. What it has written survives, even
// if it was not flushed. Kill does nothing if the broker is down.
func (b *Broker) Kill() { b.c.halt([]*Broker{b}) }

// PowerOff is like Kill, but whatever the broker has not flushed is lost. With the default settings, that is no
// acknowledged record; with a topic's flush.messages above 1, it may be. It needs the in-memory disk.
func (b *Broker) PowerOff() {
	b.c.t.Helper()
	b.c.checkInMemory()
	b.Kill()
	b.loseUnflushed()
}

// Stop shuts the broker down like SIGTERM: it hands over its partitions, answers the requests in flight and flushes.
func (b *Broker) Stop() {
	b.c.t.Helper()
	if running := b.broker; running != nil {
		b.broker = nil
		b.c.check(running.Close())
	}
}

// Restart starts the broker again, after stopping it if it is running, and returns when it is ready. If a majority of a
// cluster is down, use Cluster.Restart.
func (b *Broker) Restart() {
	b.c.t.Helper()
	b.Stop()
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	b.c.check(b.start(ctx))
}

// FillDisk makes the disk full until RepairDisk. A partition accepts records until it has used the space that it had
// preallocated, at least 256 KiB. Then producers get KAFKA_STORAGE_ERROR, or in a cluster, leadership moves.
func (b *Broker) FillDisk() {
	b.fault.Full = true
	b.faults.Set(b.fault)
}

// SlowDisk delays each write and each flush by d, until RepairDisk.
func (b *Broker) SlowDisk(d time.Duration) {
	b.fault.Delay = d
	b.faults.Set(b.fault)
}

// RepairDisk ends FillDisk and SlowDisk.
func (b *Broker) RepairDisk() {
	b.fault = disk.Fault{}
	b.faults.Set(b.fault)
}

func (b *Broker) start(ctx context.Context) error {
	config, err := broker.LoadConfig(broker.ConfigSources{Dev: true, DataDir: b.dir, Set: b.settings()})
	if err != nil {
		return err
	}
	b.killed = new(atomic.Bool)
	b.broker, err = broker.New(ctx, broker.Options{Config: config, FS: b.fileSystem(), Logger: b.c.logs.logger(b.ID(), b.killed)})
	if err != nil {
		return fmt.Errorf("start broker %d: %w", b.ID(), err)
	}
	return nil
}

// halt releases a disconnected broker without letting it touch the disk again.
func (b *Broker) halt() {
	b.killed.Store(true)
	b.faults.Set(disk.Fault{}) // ends the delays in progress
	_ = b.broker.Close()       // it reports errKilled
	b.faults.Set(b.fault)
	b.broker = nil
}

// loseUnflushed replaces the disk of a broker that is down with what a power cut leaves of it.
func (b *Broker) loseUnflushed() { b.memory = b.memory.Crash(rand.New(rand.NewPCG(0, 0)), 0) }
