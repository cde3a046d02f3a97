package drill

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/streambus/streambus/internal/text"
	"github.com/streambus/streambus/loadscript/internal/cluster/kclient"
	"github.com/streambus/streambus/loadscript/internal/plan/pace"
)

const (
	pingInterval    = 100 * time.Millisecond
	pingTimeout     = 5 * time.Second
	metadataTimeout = 15 * time.Second
	checkInterval   = time.Second
	// confirmations is the number of consecutive checks that must find the cluster in sync, because the metadata of a
	// broker lags behind the controller's.
	confirmations = 2
)

// broker is a broker as the metadata describes it.
type broker struct {
	id, port   int32
	host, rack string
}

func (b broker) addr() string { return net.JoinHostPort(b.host, strconv.Itoa(int(b.port))) }

// watchConnection connects to a broker. lost is closed when the connection closes or a request on it times out, which
// no restart is quick enough to avoid. The caller calls stop.
func watchConnection(config kclient.Config, b broker) (lost <-chan struct{}, stop func(), err error) {
	config.Brokers = []string{b.addr()}
	client, err := kgo.NewClient(config.Opts("drill")...)
	if err != nil {
		return nil, nil, err
	}
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	stop = func() {
		cancel()
		wg.Wait()
		client.Close()
	}
	seed := client.SeedBrokers()[0]
	if err := ping(ctx, seed); err != nil {
		stop()
		return nil, nil, fmt.Errorf("broker %d does not respond, so the effect of a hook could not be confirmed: %w", b.id, err)
	}
	closed := make(chan struct{})
	wg.Go(func() {
		defer close(closed)
		for pace.Sleep(ctx, pingInterval) == nil && ping(ctx, seed) == nil {
		}
	})
	return closed, stop, nil
}

func ping(ctx context.Context, b *kgo.Broker) error {
	ctx, cancel := context.WithTimeout(ctx, pingTimeout)
	defer cancel()
	return kclient.Ping(ctx, b)
}

// responds reports whether a broker responds within limit.
func (o *Operator) responds(b broker, limit time.Duration) bool {
	config := o.Client
	config.Brokers = []string{b.addr()}
	client, err := kgo.NewClient(config.Opts("drill")...)
	if err != nil {
		return false
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	return kclient.Ping(ctx, client.SeedBrokers()[0]) == nil
}

// connect returns a client that knows every broker, because the bootstrap broker may be the one that is down.
func (o *Operator) connect() (*kgo.Client, error) {
	config := o.Client
	config.Brokers = slices.Clone(config.Brokers)
	for _, b := range o.known() {
		config.Brokers = append(config.Brokers, b.addr())
	}
	return kgo.NewClient(append(config.Opts("drill"), kgo.RequestRetries(2))...)
}

// check examines the cluster once.
type check func(context.Context, *kgo.Client) error

// await repeats the checks until they have all passed the given number of times in a row. It gives up after limit, and
// at once if a check cannot be made.
func (o *Operator) await(ctx context.Context, limit time.Duration, times int, checks ...check) error {
	client, err := o.connect()
	if err != nil {
		return err
	}
	defer client.Close()
	deadline := time.Now().Add(limit)
	for passed := 0; ; {
		err := runChecks(ctx, client, checks)
		passed++
		switch {
		case err == nil && passed == times:
			return nil
		case errors.Is(err, ErrUnsafe):
			return err
		case err != nil && ctx.Err() == nil && time.Now().After(deadline):
			return fmt.Errorf("the cluster was not in sync within %s (--hook-timeout): %w", o.Timeout, err)
		case err != nil:
			passed = 0
		}
		if err := pace.Sleep(ctx, checkInterval); err != nil {
			return fmt.Errorf("waiting for full ISRs: %w", context.Cause(ctx))
		}
	}
}

func runChecks(ctx context.Context, client *kgo.Client, checks []check) error {
	ctx, cancel := context.WithTimeout(ctx, metadataTimeout)
	defer cancel()
	for _, check := range checks {
		if err := check(ctx, client); err != nil {
			return err
		}
	}
	return nil
}

// metadata fetches the metadata of all topics, and adds its brokers to the known ones.
func (o *Operator) metadata(ctx context.Context, client *kgo.Client) (*kmsg.MetadataResponse, error) {
	meta, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, client)
	if err != nil {
		return nil, fmt.Errorf("fetching metadata: %w", err)
	}
	o.learn(meta)
	return meta, nil
}

// checkISRs returns an error unless every known broker responds and the ISRs of all visible topics are full.
func (o *Operator) checkISRs(ctx context.Context, client *kgo.Client) error {
	meta, err := o.metadata(ctx, client)
	if err != nil {
		return err
	}
	for _, b := range o.known() {
		if err := checkBroker(ctx, client, meta, b.id); err != nil {
			return err
		}
	}
	return underReplicated(meta)
}

// checkBroker returns an error unless a broker is in the metadata and responds.
func checkBroker(ctx context.Context, client *kgo.Client, meta *kmsg.MetadataResponse, id int32) error {
	if !slices.ContainsFunc(meta.Brokers, func(b kmsg.MetadataResponseBroker) bool { return b.NodeID == id }) {
		return fmt.Errorf("broker %d is not in the cluster", id)
	}
	if err := ping(ctx, client.Broker(int(id))); err != nil {
		return fmt.Errorf("broker %d does not respond: %w", id, err)
	}
	return nil
}

// isBack returns a check that a broker responds. A restart may have changed its address.
func (o *Operator) isBack(id int32) check {
	return func(ctx context.Context, client *kgo.Client) error {
		meta, err := o.metadata(ctx, client)
		if err != nil {
			return err
		}
		return checkBroker(ctx, client, meta, id)
	}
}

// seesFullISRs returns a check that the ISRs are full in a broker's own metadata.
func seesFullISRs(id int32) check {
	return func(ctx context.Context, client *kgo.Client) error {
		meta, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, client.Broker(int(id)))
		if err != nil {
			return fmt.Errorf("fetching metadata from broker %d: %w", id, err)
		}
		return underReplicated(meta)
	}
}

// underReplicated returns an error if a partition lacks a leader or an in-sync replica.
func underReplicated(meta *kmsg.MetadataResponse) error {
	count, first := 0, ""
	var lagging []int32
	for _, t := range meta.Topics {
		if t.Topic == nil {
			continue
		}
		if t.ErrorCode == kerr.LeaderNotAvailable.Code {
			return fmt.Errorf("topic %s has no leaders", *t.Topic)
		}
		for _, p := range t.Partitions {
			if p.Leader >= 0 && len(p.ISR) >= len(p.Replicas) {
				continue
			}
			for _, id := range p.Replicas {
				if !slices.Contains(p.ISR, id) && !slices.Contains(lagging, id) {
					lagging = append(lagging, id)
				}
			}
			count++
			if count == 1 {
				first = fmt.Sprintf("%s/%d with leader %d, replicas %v and ISR %v", *t.Topic, p.Partition, p.Leader, p.Replicas, p.ISR)
			}
		}
	}
	if count == 0 {
		return nil
	}
	if len(lagging) == 1 {
		first += fmt.Sprintf("; only broker %d is out of sync, so check whether it is slow, out of disk space or demoted", lagging[0])
	}
	return fmt.Errorf("%s under-replicated or offline, such as %s", text.Plural(count, "partition"), first)
}
