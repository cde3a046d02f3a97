package drill

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/streambus/streambus/loadscript/internal/kclient"
)

// DefaultTimeout is the default of Operator.Timeout.
const DefaultTimeout = 5 * time.Minute

// effectTimeout is how long a broker may keep its connections after the hook that stops it has exited.
const effectTimeout = 30 * time.Second

// secondStartDelay is how long a broker may stay down after its start hook before that runs a second time. If a stop
// hook returns early, as kafka-server-stop.sh does, the first start finds the old process or its lock.
const secondStartDelay = time.Minute

// Operator runs commands against a cluster. All exported fields but Hooks are required. It is safe for concurrent use.
type Operator struct {
	Hooks   Hooks
	Client  kclient.Config
	Timeout time.Duration // of each hook, and of each wait for full ISRs
	Log     *os.File      // opened for reading and appending; receives the commands' output
	Note    func(format string, a ...any)

	mu      sync.Mutex
	brokers map[int32]broker // every broker that the metadata has listed; mu guards this and all fields below
	turn    chan struct{}    // holds a token while brokers are being disrupted
	failed  bool
}

// Acquire waits until no other disruption is in progress and all ISRs are full (H3). The caller may then call Stop, and
// calls release once the brokers are started again.
func (o *Operator) Acquire(ctx context.Context) (release func(), err error) {
	o.mu.Lock()
	if o.turn == nil {
		o.turn = make(chan struct{}, 1)
	}
	o.mu.Unlock()
	select {
	case o.turn <- struct{}{}:
	case <-ctx.Done():
		return nil, fmt.Errorf("waiting for the previous broker: %w", context.Cause(ctx))
	}
	release = func() { <-o.turn }
	o.mu.Lock()
	failed := o.failed
	o.mu.Unlock()
	if failed {
		err = errors.New("no further broker is stopped after a failure")
	} else {
		err = o.check(o.awaitFullISRs(ctx, -1, o.Timeout))
	}
	if err != nil {
		release()
		return nil, err
	}
	return release, nil
}

// check remembers a failure, and returns err.
func (o *Operator) check(err error) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.failed = o.failed || err != nil
	return err
}

// learn records the brokers of a metadata response, and returns the IDs of all known ones in order.
func (o *Operator) learn(meta *kmsg.MetadataResponse) []int32 {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.brokers == nil {
		o.brokers = map[int32]broker{}
	}
	for _, b := range meta.Brokers {
		found := broker{id: b.NodeID, host: b.Host, port: b.Port}
		if b.Rack != nil {
			found.rack = *b.Rack
		}
		o.brokers[b.NodeID] = found
	}
	return slices.Sorted(maps.Keys(o.brokers))
}

// Stop applies a fault, "restart" or "kill", to a broker and confirms its effect (H2). The caller must call start, also
// after an error. start returns once the broker is back and all ISRs are full. Neither can be cancelled, because that
// would leave the broker in an unknown state.
func (o *Operator) Stop(kind string, id int32) (start func() error, err error) {
	nothing := func() error { return nil }
	o.mu.Lock()
	b, known := o.brokers[id]
	o.mu.Unlock()
	name := o.Hooks.Applies(kind)
	if !known || name == "" {
		return nothing, o.check(fmt.Errorf("no hook can %s broker %d", kind, id))
	}
	lost, unwatch, err := watchConnection(o.Client, b)
	if err != nil {
		return nothing, o.check(err)
	}
	defer unwatch()
	hook := newCommand(hookName(name, b), runNow, o.Hooks[name], o.Log, b.environment())
	var starter *deferred
	if name != "restart" {
		if starter, err = startDeferred(hookName("start", b), o.Hooks["start"], o.Log, b.environment()); err != nil {
			return nothing, o.check(err)
		}
		hook.cmd.ExtraFiles = []*os.File{starter.pipe} // if loadscript is killed, the start hook waits for this one
	}
	o.Note("running %s", hook.name)
	hook.announce()
	if err = hook.start(); err == nil {
		if err = o.explain(hook, hook.wait(o.Timeout)); err != nil && starter != nil {
			hook.signal(syscall.SIGKILL) // after a timeout, it must not stop the broker once that has been started
		}
	}
	if err == nil {
		err = o.awaitEffect(hook, lost)
	}
	failed := o.check(err) != nil
	return func() error { return o.check(o.start(b, starter, failed)) }, err
}

// explain shows the user the last output of a command that has failed, and returns err.
func (o *Operator) explain(c *command, err error) error {
	if err == nil {
		return nil
	}
	if line := c.lastLine(); line != "" {
		o.Note("%v; its last output was %q", err, line)
	} else {
		o.Note("%v", err)
	}
	return err
}

func hookName(name string, b broker) string {
	return fmt.Sprintf("the %s hook for broker %d", name, b.id)
}

func (o *Operator) awaitEffect(hook *command, lost <-chan struct{}) error {
	limit := min(effectTimeout, o.Timeout)
	timer := time.NewTimer(limit)
	defer timer.Stop()
	select {
	case <-lost:
		return nil
	case <-timer.C:
		return fmt.Errorf("%s had no effect: %s after it exited, the broker still responded on the same connection", hook.name, limit)
	}
}

// start runs the start hook if the broker needs it, and waits for the broker. starter is nil after a restart hook, which
// needs the start hook only if it failed.
func (o *Operator) start(b broker, starter *deferred, failed bool) error {
	var hookErr error
	if starter != nil || failed && o.Hooks["start"] != "" {
		hookErr = o.runStart(b, starter)
	}
	o.Note("waiting until broker %d is back and all ISRs are full", b.id)
	began := time.Now()
	err := o.awaitFullISRs(context.Background(), b.id, min(secondStartDelay, o.Timeout/2))
	if err != nil && starter != nil && starter.hasExited() && !o.responds(b.id) {
		o.Note("broker %d is still down; does the hook that stops it wait until it has exited?", b.id)
		hookErr = cmp.Or(hookErr, o.runStart(b, nil))
		began = time.Now()
	}
	if err != nil {
		err = o.awaitFullISRs(context.Background(), b.id, o.Timeout-time.Since(began))
	}
	if err != nil {
		o.Note("warning: broker %d (%s) may still be down: %v", b.id, b.addr(), err)
	}
	return cmp.Or(hookErr, err)
}

// runStart runs the start hook, and waits for it. starter is the prepared hook, or nil.
func (o *Operator) runStart(b broker, starter *deferred) (err error) {
	if starter == nil {
		if starter, err = startDeferred(hookName("start", b), o.Hooks["start"], o.Log, b.environment()); err != nil {
			return err
		}
	}
	o.Note("running %s", starter.name)
	starter.release()
	return o.explain(starter.command, starter.wait(o.Timeout))
}

// Roll restarts every broker once, in the order of their IDs, and calls pause between two. If ctx ends, it finishes the
// current broker and returns the context's error.
func (o *Operator) Roll(ctx context.Context, pause func(context.Context)) (restarted int, err error) {
	for last := int32(-1); ; restarted++ {
		release, err := o.Acquire(ctx)
		if err != nil {
			return restarted, cmp.Or(ctx.Err(), err)
		}
		ids := o.learn(&kmsg.MetadataResponse{})
		next := slices.IndexFunc(ids, func(id int32) bool { return id > last })
		if next < 0 {
			release()
			return restarted, errors.New("the metadata lists no broker")
		}
		last = ids[next]
		start, err := o.Stop(o.Hooks.Faults()[0], last)
		err = errors.Join(err, start())
		release()
		if err != nil {
			return restarted, err
		}
		if next == len(ids)-1 {
			return restarted + 1, nil
		}
		pause(ctx)
	}
}

// Run runs the command of --while to its end. If ctx ends first, the command gets SIGINT, as it would from a terminal.
func (o *Operator) Run(ctx context.Context, text string) error {
	c := newCommand("the command of --while", `exec /bin/sh -c "$1"`, text, o.Log, nil)
	o.Note("running %s; its output is in %s", c.name, o.Log.Name())
	c.announce()
	if err := c.start(); err != nil {
		return err
	}
	select {
	case <-c.exited:
		return o.explain(c, c.result())
	case <-ctx.Done():
	}
	o.Note("interrupting %s, and waiting for it to exit", c.name)
	c.signal(syscall.SIGINT)
	if err := c.wait(o.Timeout); err != nil {
		o.Note("%v", err)
	}
	return ctx.Err()
}
