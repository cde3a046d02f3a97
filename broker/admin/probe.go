package admin

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/streambus/streambus/broker/internal/base/problem"
	"github.com/streambus/streambus/internal/sleep"
	"github.com/streambus/streambus/wire/client"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A hung broker accepts connections but never responds, and franz-go may send a request to any broker. Health checks
// therefore address specific brokers concurrently, and continue without those that do not respond.

// probeTimeout is how long a broker may take to respond once another one has.
const probeTimeout = 2 * time.Second

// retrying resends a request on a new connection if the current one is lost. The broker may have closed it while idle,
// and franz-go closes it when a request is canceled.
type retrying struct{ broker kmsg.Requestor }

// franz-go reports a lost connection before discarding it, so an immediate retry may get the same connection.
const (
	reconnectDelay = 25 * time.Millisecond
	reconnectTries = 3
)

func (b retrying) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	resp, err := b.broker.Request(ctx, req)
	if err == nil || ctx.Err() != nil {
		return resp, err
	}
	for try := 1; ; try++ {
		if resp, err = b.broker.Request(ctx, req); try == reconnectTries || !kgo.IsRetryableBrokerErr(err) {
			return resp, err
		}
		if sleep.For(ctx, reconnectDelay) != nil {
			return nil, err
		}
	}
}

// firstSeedResponse sends a request to all bootstrap brokers, and returns the first response and its sender. ask builds
// one request per broker. what describes the operation in errors.
func firstSeedResponse[R kmsg.Response](ctx context.Context, c *Client, what string,
	ask func() kmsg.Request) (r R, from kmsg.Requestor, err error) {
	r, from, err = firstResponse(ctx, c.kgo.SeedBrokers(), ask, func(R) bool { return true })
	return r, from, c.explain(what, err)
}

// brokersRequest returns a Metadata request for the brokers only.
func brokersRequest() kmsg.Request {
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{}
	return req
}

// describeViaOthers returns the response of any broker that knows the active controller; by is nil if none does. A
// broker that knows no controller is partitioned or has a stalled disk, so its metadata may be stale.
func describeViaOthers(ctx context.Context, c *Client, ask func() kmsg.Request) (reported *kmsg.DescribeClusterResponse, by kmsg.Requestor) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	if _, err := c.kgo.Request(ctx, brokersRequest()); err != nil { // lets franz-go discover the brokers
		return nil, nil
	}
	reported, by, _ = firstResponse(ctx, c.kgo.DiscoveredBrokers(), ask,
		func(r *kmsg.DescribeClusterResponse) bool { return r.ErrorCode == 0 && r.ControllerID >= 0 })
	return reported, by
}

// firstResponse sends a request to the brokers concurrently, and returns the first accepted response and its sender. If
// there is none, from is nil and err is the first error.
func firstResponse[R kmsg.Response](ctx context.Context, of []*kgo.Broker, ask func() kmsg.Request,
	accept func(R) bool) (r R, from kmsg.Requestor, err error) {
	type reply struct {
		from     kmsg.Requestor
		reported kmsg.Response
		err      error
	}
	replies := make(chan reply, len(of))
	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for _, one := range of {
		wg.Go(func() {
			b := retrying{one}
			reported, err := b.Request(ctx, ask())
			replies <- reply{b, reported, err}
		})
	}
	for range of {
		a := <-replies
		if a.err != nil {
			err = cmp.Or(err, a.err)
		} else if reported := a.reported.(R); accept(reported) {
			return reported, a.from, nil
		}
	}
	return r, nil, err
}

// probeResult is what probing the live brokers found.
type probeResult struct {
	silent []Node   // brokers that did not respond
	full   nameList // brokers with a full disk

	problems      brokerProblems
	misadvertised *client.AdvertisedError // the first silent broker whose address the user has not given too
}

// probeBrokers asks each live broker for its metadata, and fills in its disk usage and cordon in nodes. Only a leader
// itself knows that it cannot open its replica; in older releases the other brokers still report it as leader.
// probeBrokers therefore updates such partitions in all to have no leader and an offline replica.
func probeBrokers(ctx context.Context, c *Client, cluster string, nodes []Node, all []kmsg.MetadataResponseTopic) (h probeResult, err error) {
	live := slices.DeleteFunc(slices.Clone(nodes), func(b Node) bool { return b.State != "here" })
	if len(live) == 0 {
		return h, nil
	}
	var addresses []string
	for _, b := range live {
		addresses = append(addresses, net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port))))
	}
	direct, err := kgo.NewClient(append(slices.Clone(c.opts), kgo.SeedBrokers(addresses...))...)
	if err != nil {
		return h, c.explain("probe the brokers", err)
	}
	defer direct.Close()
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	reported, disks := make([]kmsg.Response, len(live)), make([]diskReport, len(live))
	problems, failures := make([][]problem.Problem, len(live)), make([]error, len(live))
	var wg sync.WaitGroup
	for i, b := range direct.SeedBrokers() {
		wg.Go(func() {
			reported[i], failures[i] = b.Request(ctx, kmsg.NewPtrMetadataRequest())
			if failures[i] == nil {
				disks[i], _ = describeDisk(ctx, b, noReplicas)
				problems[i] = describeProblems(ctx, b, live[i].ID)
			}
			if ctx.Err() != nil { // or a broker that could not report its problems would seem healthy
				failures[i] = fmt.Errorf("no response within %v", probeTimeout)
			}
		})
	}
	wg.Wait()
	offline := map[partitionKey]int32{}
	h.problems = brokerProblems{}
	for i, b := range live {
		h.problems[b.ID] = problems[i]
		m, _ := reported[i].(*kmsg.MetadataResponse)
		if failures[i] == nil && deref(m.ClusterID, cluster) != cluster {
			failures[i] = client.OtherCluster(*m.ClusterID, cluster)
		}
		if failures[i] != nil {
			h.silent = append(h.silent, b)
			if h.misadvertised == nil && c.o.Dial == nil && !slices.Contains(c.o.Brokers, addresses[i]) {
				h.misadvertised = &client.AdvertisedError{Bootstrap: strings.Join(c.o.Brokers, ","), Advertised: addresses[i],
					Broker: b.ID, Cause: failures[i]}
			}
			continue
		}
		n := &nodes[slices.Index(nodes, b)]
		n.Demoted = h.problems.demoted(b.ID)
		n.Disk, n.Cordoned = disks[i].percent(), disks[i].cordoned
		if disks[i].full {
			h.full = append(h.full, fmt.Sprint(b.ID))
		}
		for _, t := range m.Topics {
			for _, p := range t.Partitions {
				if p.Leader < 0 && slices.Contains(p.OfflineReplicas, b.ID) {
					offline[partitionKey{deref(t.Topic, ""), p.Partition}] = b.ID
				}
			}
		}
	}
	for _, t := range all {
		for i := range t.Partitions {
			p := &t.Partitions[i]
			b, ok := offline[partitionKey{deref(t.Topic, ""), p.Partition}]
			if !ok || p.Leader >= 0 && p.Leader != b {
				continue
			}
			p.Leader = -1
			if !slices.Contains(p.OfflineReplicas, b) {
				p.OfflineReplicas = append(p.OfflineReplicas, b)
			}
		}
	}
	return h, nil
}
