package client

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// probeTimeout limits the wait for one address, so that a diagnosis adds little to a command that has already failed.
const probeTimeout = 2 * time.Second

// AdvertisedError reports that a bootstrap address answers, but an address in its metadata does not lead to that cluster.
type AdvertisedError struct {
	Bootstrap, Advertised string
	Broker                int32
	Cause                 error
	OthersWork            bool // Another advertised address answers, so this broker may only be down.
}

func (e *AdvertisedError) Error() string {
	return fmt.Sprintf("the bootstrap address %s answers, but broker %d advertises %s, which fails (%v); "+
		"unless that broker is down or overloaded, set its advertised.listeners to an address at which this machine reaches it",
		e.Bootstrap, e.Broker, e.Advertised, e.Cause)
}

// CheckAdvertised connects to the addresses that a cluster advertises, with a client's options. It returns an
// *AdvertisedError for the first that fails, and another error if no bootstrap address answers. It skips the bootstrap
// addresses themselves: the user has chosen those too, so a broker that fails at one is down, not misconfigured.
func CheckAdvertised(ctx context.Context, bootstrap []string, opts ...kgo.Opt) error {
	seeds := probeAll(ctx, bootstrap, opts, true)
	i := slices.IndexFunc(seeds, probe.answered)
	if i < 0 {
		return errors.New("no bootstrap address answers a Metadata request")
	}
	seed := seeds[i]

	var advertised []string
	var ids []int32
	someWork := false
	for _, b := range seed.brokers {
		address := net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port)))
		someWork = someWork || address == bootstrap[i]
		if !slices.Contains(bootstrap, address) {
			advertised, ids = append(advertised, address), append(ids, b.NodeID)
		}
	}

	probes := probeAll(ctx, advertised, opts, false)
	for j, p := range probes {
		if p.answered() && p.cluster != seed.cluster {
			probes[j].err = OtherCluster(p.cluster, seed.cluster)
		}
	}
	someWork = someWork || slices.ContainsFunc(probes, probe.answered)
	for j, p := range probes {
		// A probe that the caller has cancelled says nothing about the address.
		if p.err != nil && ctx.Err() == nil {
			return &AdvertisedError{Bootstrap: bootstrap[i], Advertised: advertised[j], Broker: ids[j], Cause: p.err, OthersWork: someWork}
		}
	}
	return ctx.Err()
}

// OtherCluster returns the AdvertisedError.Cause for an address that leads to a broker with another cluster ID.
func OtherCluster(found, want string) error {
	return fmt.Errorf("it belongs to the cluster %s, not to %s", found, want)
}

// probe is what one address says about its cluster.
type probe struct {
	cluster string
	brokers []kmsg.MetadataResponseBroker
	err     error
}

func (p probe) answered() bool { return p.err == nil }

// probeAll probes the addresses concurrently. With oneSuffices, the first answer cancels the other probes.
func probeAll(ctx context.Context, addresses []string, opts []kgo.Opt, oneSuffices bool) []probe {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	all := make([]probe, len(addresses))
	var wg sync.WaitGroup
	for i, address := range addresses {
		wg.Go(func() {
			all[i] = probeOne(ctx, address, opts)
			if oneSuffices && all[i].answered() {
				cancel()
			}
		})
	}
	wg.Wait()
	return all
}

// probeOne uses a client of its own, because one that knows the cluster would turn to other brokers.
func probeOne(ctx context.Context, address string, opts []kgo.Opt) (p probe) {
	// A connection's first response ignores the request's context, but not the client's.
	c, err := kgo.NewClient(append(slices.Clone(opts), kgo.SeedBrokers(address), kgo.WithContext(ctx))...)
	if err != nil {
		return probe{err: err}
	}
	defer c.Close()
	request := kmsg.NewPtrMetadataRequest()
	request.Topics = []kmsg.MetadataRequestTopic{} // nil would ask for all topics
	response, err := request.RequestWith(ctx, c.SeedBrokers()[0])
	switch {
	case err != nil && ctx.Err() != nil:
		return probe{err: fmt.Errorf("no response within %v", probeTimeout)}
	case err != nil:
		return probe{err: err}
	case response.ClusterID != nil:
		p.cluster = *response.ClusterID
	}
	p.brokers = response.Brokers
	return p
}
