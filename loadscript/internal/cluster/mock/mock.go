package mock

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Bug is a deliberate misbehavior of the broker.
type Bug string

// The bugs. Most produce bugs trigger once, at request Options.At, and the undo bugs trigger once too. Bugs that drop,
// repeat or reject a batch need non-idempotent producers, because kfake would detect the sequence gaps.
const (
	NoBug        Bug = ""
	Lose         Bug = "lose"         // acknowledges a batch at a far offset and drops it
	Rollback     Bug = "rollback"     // acknowledges a batch at another batch's offset and drops it
	Repeat       Bug = "repeat"       // stores a batch twice
	Reorder      Bug = "reorder"      // acknowledges a batch and stores it after many successors
	Corrupt      Bug = "corrupt"      // changes a value before storing it, with a valid CRC
	Garble       Bug = "garble"       // changes a value in a fetch response, so the CRC is invalid
	Misplace     Bug = "misplace"     // stores a batch but acknowledges another batch's offset
	KeepRefused  Bug = "keep refused" // rejects a batch but stores it
	ShowAborted  Bug = "show aborted" // returns aborted records to read_committed consumers
	UndoCommit   Bug = "undo commit"  // acknowledges a commit but aborts the transaction
	UndoAbort    Bug = "undo abort"   // acknowledges an abort but commits the transaction
	Forget       Bug = "forget"       // acknowledges offset commits but keeps only each partition's first
	Freeze       Bug = "freeze"       // stops responding for Options.Pause
	Refuse       Bug = "refuse"       // rejects one produce request in ten
	Ignore       Bug = "ignore"       // never responds to one produce request in ten
	Truncate     Bug = "truncate"     // reports log ends ten records short, after consumers have read them
	StorageError Bug = "damage"       // responds to fetches with a storage error
	Withhold     Bug = "withhold"     // returns no records for Options.Pause
)

// Network is an in-memory network for tests under testing/synctest, whose clock real connections would block. Clients
// dial with its DialContext.
type Network = kfake.VirtualNetwork

// Options configures Start. The zero value is a correct broker without delays.
type Options struct {
	Bug     Bug
	At      int           // the produce request that triggers the bug, from 1; default 40, after the probes
	Pause   time.Duration // duration of Freeze and Withhold; default 2 s
	Delays  *Delays       // nil responds at once
	Network *Network      // nil listens on loopback

	RebalanceDelay time.Duration // delays the first assignment, like Kafka's group.initial.rebalance.delay.ms
	Capacity       float64       // records per second that the broker accepts; 0 is unlimited
}

func (o *Options) defaults() {
	if o.At == 0 {
		o.At = 40
	}
	if o.Pause == 0 {
		o.Pause = 2 * time.Second
	}
}

// Broker is a running mock broker. It is safe for concurrent use.
type Broker struct {
	*kfake.Cluster
	opts     Options
	requests atomic.Int64 // produce requests so far
	injected atomic.Int64
	closing  chan struct{}
	wg       sync.WaitGroup

	mu  sync.Mutex
	err error // guarded by mu
}

// Start starts a broker on a free loopback port or on Options.Network. The caller must close it.
func Start(opts Options) (*Broker, error) {
	opts.defaults()
	b := &Broker{opts: opts, closing: make(chan struct{})}
	conf := []kfake.Opt{
		kfake.NumBrokers(1),
		kfake.BrokerConfigs(map[string]string{"group.initial.rebalance.delay.ms": "10"}),
	}
	listen := net.Listen
	if opts.Network != nil {
		listen = opts.Network.Listen
		conf = append(conf, kfake.Ports(9092)) // a virtual network has no free ports to choose from
	}
	wire := &garbler{broker: b, network: listen}
	c, err := kfake.NewCluster(append(conf, kfake.ListenFn(wire.listen))...)
	if err != nil {
		return nil, fmt.Errorf("starting the mock broker: %w", err)
	}
	b.Cluster = c
	switch opts.Bug {
	case NoBug:
	case Lose:
		b.atProduce(b.lose)
	case Rollback:
		b.atProduce(b.rollback)
	case Repeat:
		b.atProduce(b.repeat)
	case Reorder:
		b.reorder()
	case Corrupt:
		b.atProduce(b.corrupt)
	case Garble:
		b.atProduce(wire.arm)
	case Misplace:
		b.atProduce(b.misplace)
	case KeepRefused:
		b.atProduce(b.keepRefused)
	case ShowAborted:
		b.showAborted()
	case UndoCommit:
		b.undo(true)
	case UndoAbort:
		b.undo(false)
	case Forget:
		b.forget()
	case Freeze:
		b.atProduce(b.freeze)
	case Refuse:
		b.eachTenth(func(req *kmsg.ProduceRequest) (kmsg.Response, error) {
			return produceResponse(req, -1, kerr.InvalidRecord.Code), nil
		})
	case Ignore:
		b.eachTenth(func(*kmsg.ProduceRequest) (kmsg.Response, error) { return nil, nil })
	case Truncate:
		b.truncate()
	case StorageError:
		b.failStorage()
	case Withhold:
		b.withhold()
	default:
		c.Close()
		return nil, fmt.Errorf("unknown mock broker bug %q", opts.Bug)
	}
	if opts.RebalanceDelay > 0 {
		b.delayAssignment()
	}
	if opts.Capacity > 0 {
		b.limitRate()
	}
	if opts.Delays != nil {
		b.delay()
	}
	return b, nil
}

// Close stops the broker and waits for its goroutines.
func (b *Broker) Close() {
	close(b.closing)
	b.Cluster.Close()
	b.wg.Wait()
}

// CommitStart gives a group a committed offset of 0 in a topic's first partition, as another application would.
func (b *Broker) CommitStart(ctx context.Context, group, topic string) error {
	opts := []kgo.Opt{kgo.SeedBrokers(b.ListenAddrs()...)}
	if b.opts.Network != nil {
		opts = append(opts, kgo.Dialer(b.opts.Network.DialContext))
	}
	client, err := kgo.NewClient(opts...)
	if err != nil {
		return err
	}
	defer client.Close()
	offsets := kadm.Offsets{}
	offsets.Add(kadm.Offset{Topic: topic, LeaderEpoch: -1})
	return kadm.NewClient(client).CommitAllOffsets(ctx, group, offsets)
}

// Injected returns how often the bug has triggered.
func (b *Broker) Injected() int { return int(b.injected.Load()) }

// Err returns any error that prevented the bug from triggering.
func (b *Broker) Err() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.err
}

func (b *Broker) fail(err error) {
	b.mu.Lock()
	b.err = errors.Join(b.err, err)
	b.mu.Unlock()
}
