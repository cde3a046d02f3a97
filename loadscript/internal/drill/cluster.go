package drill

import (
	"context"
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
	"github.com/streambus/streambus/loadscript/internal/kclient"
	"github.com/streambus/streambus/loadscript/internal/pace"
)

const (
	pingInterval    = 100 * time.Millisecond
	pingTimeout     = 5 * time.Second
	metadataTimeout = 15 * time.Second
	// checkInterval is the time between checks of the ISRs. Two consecutive checks must find them full, because the
	// metadata of a broker lags behind the controller's.
	checkInterval = time.Second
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

// responds reports whether a known broker responds at its latest address.
func (o *Operator) responds(id int32) bool {
	o.mu.Lock()
	b := o.brokers[id]
	o.mu.Unlock()
	_, stop, err := watchConnection(o.Client, b)
	if err == nil {
		stop()
	}
	return err == nil
}

// awaitFullISRs waits up to limit until every known broker responds and the ISRs of all visible topics are full. If id
// is not negative, that broker's own metadata must agree. It adds the brokers that it finds to the known ones.
func (o *Operator) awaitFullISRs(ctx context.Context, id int32, limit time.Duration) error {
	config := o.Client
	config.Brokers = slices.Clone(config.Brokers)
	o.mu.Lock()
	for _, b := range o.brokers { // the bootstrap broker may be the one that is down
		config.Brokers = append(config.Brokers, b.addr())
	}
	o.mu.Unlock()
	client, err := kgo.NewClient(append(config.Opts("drill"), kgo.RequestRetries(2))...)
	if err != nil {
		return err
	}
	defer client.Close()
	deadline := time.Now().Add(limit)
	for good := 0; ; {
		if err := o.checkISRs(ctx, client, id); err == nil {
			if good++; good == 2 {
				return nil
			}
		} else if good = 0; ctx.Err() == nil && time.Now().After(deadline) {
			return fmt.Errorf("the cluster was not in sync within %s (--hook-timeout): %w", o.Timeout, err)
		}
		if err := pace.Sleep(ctx, checkInterval); err != nil {
			return fmt.Errorf("waiting for full ISRs: %w", context.Cause(ctx))
		}
	}
}

func (o *Operator) checkISRs(ctx context.Context, client *kgo.Client, id int32) error {
	ctx, cancel := context.WithTimeout(ctx, metadataTimeout)
	defer cancel()
	meta, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, client)
	if err != nil {
		return fmt.Errorf("fetching metadata: %w", err)
	}
	for _, known := range o.learn(meta) {
		if !slices.ContainsFunc(meta.Brokers, func(b kmsg.MetadataResponseBroker) bool { return b.NodeID == known }) {
			return fmt.Errorf("broker %d is not in the cluster", known)
		}
		if err := ping(ctx, client.Broker(int(known))); err != nil {
			return fmt.Errorf("broker %d does not respond: %w", known, err)
		}
	}
	if err := underReplicated(meta); err != nil || id < 0 {
		return err
	}
	if meta, err = kmsg.NewPtrMetadataRequest().RequestWith(ctx, client.Broker(int(id))); err != nil {
		return fmt.Errorf("fetching metadata from broker %d: %w", id, err)
	}
	return underReplicated(meta)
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
			if count++; count == 1 {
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
