package replication

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	"github.com/streambus/streambus/broker/internal/base/alarm"
	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/wire"
)

// fetchVersion is the Fetch version used between brokers.
const fetchVersion = 17

// fetcher is the shell around one Core: the goroutine, the connection to the leader, the clock and the lock.
//
// The fetch loop sends, and the connection's reader applies the responses. So the loop normally wakes only once for a
// response, to acknowledge its flush.
type fetcher struct {
	manager *Manager
	leader  int32
	woken   chan struct{}     // a fetch may be due
	reader  *partition.Reader // woken by the flushes that the core awaits

	mu    sync.Mutex // held while a response is applied, so that remove waits for that; not held during a realignment
	core  *Core
	alarm *alarm.Alarm // wakes the loop at the end of the next delay; created by run

	// Used only by the fetch loop.
	conn         *connection // nil if not connected
	reachability reachability
}

// followed is a partition as the Replica of a fetcher.
type followed struct {
	partition.Follower
	reader *partition.Reader
}

func (f followed) Name() string                     { return f.Log().Name() }
func (f followed) AwaitFlush(end batch.Offset) bool { return f.Follower.AwaitFlush(f.reader, end) }

func newFetcher(m *Manager, leader int32) *fetcher {
	return &fetcher{manager: m, leader: leader, woken: make(chan struct{}, 1), reader: partition.NewReader(),
		core: NewCore(&m.shared, leader)}
}

func (f *fetcher) wake() {
	select {
	case f.woken <- struct{}{}:
	default:
	}
}

func (f *fetcher) add(p *partition.Partition, at decisions.Partition) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.core.Add(followed{partition.Follower{Partition: p}, f.reader}, at)
	f.startRealignments()
	f.wake()
}

// remove calls Core.Remove.
func (f *fetcher) remove(p *partition.Partition, free func()) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	p.CancelAwait(f.reader)
	f.wake()
	return f.core.Remove(followed{partition.Follower{Partition: p}, f.reader}, free)
}

// admits calls Core.Admits.
func (f *fetcher) admits(at decisions.Partition) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.core.Admits(at)
}

// release calls Core.Release.
func (f *fetcher) release(p *partition.Partition) (h Handover, ok bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	h, ok = f.core.Release(followed{partition.Follower{Partition: p}, f.reader})
	if ok {
		p.CancelAwait(f.reader)
		f.wake()
	}
	return h, ok
}

// adopt calls Core.Adopt.
func (f *fetcher) adopt(p *partition.Partition, h Handover) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.core.Adopt(followed{partition.Follower{Partition: p}, f.reader}, h)
	f.wake()
}

// run is the fetch loop. It ends when the Manager is closed.
func (f *fetcher) run() {
	f.alarm = alarm.New(f.wake)
	defer f.alarm.Stop()
	defer f.disconnect()

	for f.manager.ctx.Err() == nil {
		if err := f.maybeFetch(); err != nil {
			f.fail(err)
			continue
		}

		var status <-chan error
		if f.conn != nil {
			status = f.conn.status
		}
		select {
		case err := <-status:
			if err != nil {
				f.fail(err)
			} else {
				f.reachability.recovered(f)
			}
		case <-f.reader.C:
			// The core knows which replicas await a flush, so the reader's list is only emptied.
			f.reader.TakeReady(1 << 20)
			f.acknowledgeFlushed()
		case <-f.woken:
		case <-f.manager.ctx.Done():
		}
	}
}

// reconnectDelay is the pause between connection attempts.
const reconnectDelay = 50 * time.Millisecond

// fail closes a broken connection and pauses before the next attempt.
func (f *fetcher) fail(err error) {
	wasUp := f.conn != nil && time.Since(f.conn.opened) > reconnectDelay
	f.mu.Lock()
	unused := f.conn != nil && f.core.Idle() && errors.Is(err, os.ErrDeadlineExceeded)
	f.mu.Unlock()
	f.disconnect()

	// An idle connection has timed out. The leader owed no response, so its silence is no reason to suspect it.
	if unused {
		return
	}
	if f.manager.ctx.Err() == nil {
		f.manager.o.Disconnected(f.leader, err)
	}

	// If the connection had been working, reconnect at once, to learn whether the leader's process has died.
	if wasUp {
		return
	}

	if f.manager.ctx.Err() == nil {
		f.reachability.failed(f, err)
	}
	select {
	case <-time.After(reconnectDelay):
	case <-f.manager.ctx.Done():
	}
}

func (f *fetcher) disconnect() {
	if f.conn != nil {
		f.conn.close()
		f.conn = nil
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.core.Disconnected()
}

// poll reports whether a fetch is due, and sets the alarm. Callers hold mu.
func (f *fetcher) poll() (due bool) {
	now := time.Now()
	due, wait := f.core.Poll(now, f.manager.o.BrokerEpoch())
	f.alarm.Set(now, now.Add(wait))
	f.startRealignments()
	return due
}

// maybeFetch sends a fetch if one is due.
func (f *fetcher) maybeFetch() error {
	f.mu.Lock()
	due := f.poll()
	// This broker no longer follows that leader, so earlier failures to reach it no longer count.
	if f.core.Len() == 0 {
		f.reachability = reachability{}
	}
	f.mu.Unlock()
	if !due {
		return nil
	}

	if f.conn == nil {
		if err := f.connect(); err != nil {
			return err
		}
	}
	return f.conn.send(f.request())
}

// requestTimeout limits connecting, sending, and a response's delay beyond MaxWait.
const requestTimeout = 10 * time.Second

func (f *fetcher) connect() error {
	ctx, cancel := context.WithTimeout(f.manager.ctx, requestTimeout)
	defer cancel()
	leader := f.manager.o.Target(f.leader)
	if leader.Address == "" {
		return fmt.Errorf("address of broker %d is unknown", f.leader)
	}
	conn, err := f.manager.o.Dialer.DialWithBuffer(ctx, leader, f.manager.o.ReceiveBufferBytes)
	if err != nil {
		return err
	}
	f.manager.o.Connected(f.leader)
	f.conn = newConnection(conn, f.manager.o.MaxWait+requestTimeout, f.manager.budget, f.receive)
	return nil
}

func (f *fetcher) request() *wire.FetchRequest {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.core.Request(time.Now())
}

// receive is the connection's applyFunc.
func (f *fetcher) receive(response *wire.FetchResponse, buf *buffer) error {
	if err := f.handleResponse(response, buf); err != nil {
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.poll() {
		f.wake()
	}
	return nil
}

// handleResponse applies a fetch response, whose records are in buf.
func (f *fetcher) handleResponse(response *wire.FetchResponse, buf *buffer) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	defer f.startRealignments()
	// The plug makes all batches of the response share one flush.
	if plug := f.manager.o.Plug; plug != nil {
		defer plug().Unplug()
	}
	return f.core.HandleResponse(time.Now(), response, buf)
}

func (f *fetcher) acknowledgeFlushed() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.core.AcknowledgeFlushed(time.Now())
}

// slowRealignment is how long a realignment may take before a warning is logged.
const slowRealignment = 5 * time.Second

// startRealignments runs each realignment that may start on a goroutine of its own. Callers hold mu.
func (f *fetcher) startRealignments() {
	for _, x := range f.core.StartRealignments() {
		f.manager.wg.Go(func() { f.realign(x) })
	}
}

func (f *fetcher) realign(x Realignment) {
	hint := time.AfterFunc(slowRealignment, func() {
		f.manager.o.Logger.Warn("log truncation or reset is slow, possibly waiting for disk space; the partition is not replicated meanwhile",
			"partition", x.r.Name(), "leader", f.leader, "for", slowRealignment)
	})
	err := x.Run()
	hint.Stop()
	f.mu.Lock()
	defer f.mu.Unlock()
	f.core.Realigned(time.Now(), x, err)
	f.startRealignments()
	f.wake()
}
