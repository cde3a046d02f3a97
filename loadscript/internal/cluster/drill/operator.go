package drill

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/streambus/streambus/loadscript/internal/cluster/kclient"
)

// DefaultTimeout is the default of Operator.Timeout.
const DefaultTimeout = 5 * time.Minute

// effectTimeout is how long a broker may keep its connections after the hook that stops it has exited.
const effectTimeout = 30 * time.Second

// Operator runs commands against a cluster. All exported fields from Client on are required. It is safe for concurrent use.
type Operator struct {
	Hooks     Hooks
	Waived    []string // some of Waivers
	OwnTopics []string // the run's topics, whose outage is part of the test
	Client    kclient.Config
	Timeout   time.Duration // of each hook, and of each wait for full ISRs
	Log       *os.File      // opened for reading and appending; receives the commands' output
	Note      func(format string, a ...any)

	mu      sync.Mutex
	brokers map[int32]broker // every broker that the metadata has listed; mu guards this and all fields below
	turn    chan struct{}    // holds a token while brokers are being disrupted
	failed  bool
	guarded map[int32]bool // brokers whose guard would start them if loadscript exited now
	command *command       // of --while, once it has been started
}

// Acquire waits until no other disruption is in progress and the cluster is in sync (H3, H7, H8). The caller may then call
// Stop, and calls release once the brokers are started again.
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
		err = o.check(o.await(ctx, o.Timeout, confirmations, o.checkVisibility, o.checkQuorum, o.checkISRs, o.checkSpareReplicas))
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

// learn records the brokers of a metadata response.
func (o *Operator) learn(meta *kmsg.MetadataResponse) {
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
}

// known returns every broker that the metadata has listed, in the order of their IDs.
func (o *Operator) known() []broker {
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.SortedFunc(maps.Values(o.brokers), func(a, b broker) int { return cmp.Compare(a.id, b.id) })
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
	guard, err := o.guard(b)
	if err != nil {
		return nothing, o.check(err)
	}
	guard.waitFor(hook)
	o.Note("running %s", hook.name)
	hook.announce()
	if err = hook.start(); err == nil {
		err = o.explain(hook, hook.wait(o.Timeout))
		if err != nil && name != "restart" {
			hook.signal(syscall.SIGKILL) // after a timeout, it must not stop the broker once that has been started
		}
	}
	if err == nil {
		err = o.awaitEffect(hook, lost)
	}
	failed := o.check(err) != nil
	needsStart := guard != nil && (name != "restart" || failed)
	return func() error { return o.check(o.start(b, guard, needsStart)) }, err
}

// guard starts the guard of a broker. It returns nil if there is no start hook.
func (o *Operator) guard(b broker) (*guard, error) {
	if o.Hooks["start"] == "" {
		return nil, nil
	}
	g, err := startGuard(o.Hooks["start"], o.secondStartDelay(), o.Log, b.environment())
	o.setGuarded(b.id, err == nil)
	return g, err
}

func (o *Operator) setGuarded(id int32, guarded bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.guarded == nil {
		o.guarded = map[int32]bool{}
	}
	o.guarded[id] = guarded
}

// secondStartDelay is how long a broker may stay down after its start hook before that runs a second time. If a stop
// hook returns early, as kafka-server-stop.sh does, the first start finds the old process or its lock.
func (o *Operator) secondStartDelay() time.Duration { return min(time.Minute, o.Timeout/2) }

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

// start runs the start hook if the broker needs it, and waits until the cluster is in sync. It dismisses the guard once
// the broker responds, or has had all its time.
func (o *Operator) start(b broker, guard *guard, needsStart bool) error {
	ctx := context.Background()
	var hook *command
	var hookErr error
	if needsStart {
		hook, hookErr = o.runStart(b, guard)
	}
	o.Note("waiting until broker %d is back and all ISRs are full", b.id)
	deadline := time.Now().Add(o.Timeout)
	err := o.await(ctx, o.secondStartDelay(), 1, o.isBack(b.id))
	if err != nil && hook != nil && hook.hasExited() && !o.responds(b, pingTimeout) {
		o.Note("broker %d is still down; does the hook that stops it wait until it has exited?", b.id)
		_, again := o.runStart(b, guard)
		hookErr, deadline = cmp.Or(hookErr, again), time.Now().Add(o.Timeout)
	}
	if err != nil {
		err = o.await(ctx, time.Until(deadline), 1, o.isBack(b.id))
	}
	guard.dismiss()
	o.setGuarded(b.id, false)
	if err == nil {
		err = o.await(ctx, time.Until(deadline), confirmations, o.checkQuorum, o.checkISRs, seesFullISRs(b.id))
	}
	if err != nil {
		o.Note("warning: after the restart of broker %d (%s): %v", b.id, b.addr(), err)
	}
	return cmp.Or(hookErr, err)
}

// runStart runs the start hook, and waits for it.
func (o *Operator) runStart(b broker, guard *guard) (*command, error) {
	hook := newCommand(hookName("start", b), runNow, o.Hooks["start"], o.Log, b.environment())
	guard.waitFor(hook)
	o.Note("running %s", hook.name)
	hook.announce()
	if err := hook.start(); err != nil {
		return nil, err
	}
	return hook, o.explain(hook, hook.wait(o.Timeout))
}

// Roll restarts every broker once, in the order of their IDs, and calls pause between two. If ctx ends, it finishes the
// current broker and returns the context's error.
func (o *Operator) Roll(ctx context.Context, pause func(context.Context)) (restarted int, err error) {
	for last := int32(-1); ; restarted++ {
		release, err := o.Acquire(ctx)
		if err != nil {
			return restarted, cmp.Or(ctx.Err(), err)
		}
		brokers := o.known()
		next := slices.IndexFunc(brokers, func(b broker) bool { return b.id > last })
		if next < 0 {
			release()
			return restarted, errors.New("the metadata lists no broker")
		}
		last = brokers[next].id
		start, err := o.Stop(o.Hooks.Faults()[0], last)
		err = errors.Join(err, start())
		release()
		if err != nil {
			return restarted, err
		}
		if next == len(brokers)-1 {
			return restarted + 1, nil
		}
		pause(ctx)
	}
}

// Run runs the command of --while to its end, also if the load ends first: an upgrade that is cut short may leave a
// broker stopped. Only when interrupt ends does the command get SIGINT, as it would from a terminal.
func (o *Operator) Run(load, interrupt context.Context, text string) error {
	_ = o.await(load, 0, 1, o.checkISRs) // only to learn the brokers, for Aftermath
	if err := load.Err(); err != nil {
		return err
	}
	c := newCommand("the command of --while", `exec /bin/sh -c "$1"`, text, o.Log, nil)
	o.Note("running %s; its output is in %s", c.name, o.Log.Name())
	c.announce()
	if err := c.start(); err != nil {
		return err
	}
	o.mu.Lock()
	o.command = c
	o.mu.Unlock()
	for ended := load.Done(); interrupt.Err() == nil; {
		select {
		case <-c.exited:
			return o.explain(c, c.result())
		case <-ended:
			ended = nil
			if interrupt.Err() == nil {
				o.Note("the load has ended; waiting for %s, which Ctrl-C or SIGTERM interrupts", c.name)
			}
		case <-interrupt.Done():
		}
	}
	o.Note("interrupting %s, and waiting for it to exit", c.name)
	c.signal(syscall.SIGINT)
	if err := c.wait(o.Timeout); err != nil {
		o.Note("%v", err)
	}
	return interrupt.Err()
}

// exitPingTimeout bounds Aftermath, because the user may have asked to exit at once.
const exitPingTimeout = 2 * time.Second

// Aftermath names what would be left behind if loadscript exited now: the brokers that are down, and the commands that
// will still run. It returns "" if there is nothing.
func (o *Operator) Aftermath() string {
	brokers := o.known()
	o.mu.Lock()
	guarded, command := maps.Clone(o.guarded), o.command
	o.mu.Unlock()
	list := make([]string, len(brokers))
	var wg sync.WaitGroup
	for i, b := range brokers {
		wg.Go(func() {
			if guarded[b.id] {
				list[i] = fmt.Sprintf("broker %d (%s) may be down: its start hook will run, and again after %s", b.id, b.addr(), o.secondStartDelay())
			} else if !o.responds(b, exitPingTimeout) {
				list[i] = fmt.Sprintf("broker %d (%s) is down", b.id, b.addr())
			}
		})
	}
	wg.Wait()
	if command != nil && !command.hasExited() {
		list = append(list, fmt.Sprintf("%s still runs as process %d", command.name, command.cmd.Process.Pid))
	}
	return strings.Join(slices.DeleteFunc(list, func(s string) bool { return s == "" }), "; ")
}
