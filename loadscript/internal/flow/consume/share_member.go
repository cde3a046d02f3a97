package consume

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/streambus/streambus/loadscript/internal/cluster/kclient"
	"github.com/streambus/streambus/loadscript/internal/flow"
	"github.com/streambus/streambus/loadscript/internal/ledger"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/records/stamps"
)

// shareClient is one client of a share group's member. A member that crashes gets a new one.
//
//	fetch --> ledger --> poll --> process each record (think time, perhaps a crash) --> acknowledge all --> flush --> ledger
//
// Its hooks report deliveries when they arrive, because a prefetched record uses up an attempt even if the member
// never polls it.
type shareClient struct {
	flow   *consumeFlow
	client *kgo.Client

	mu      sync.Mutex
	conns   map[net.Conn]bool    // mu guards this and the fields below
	fetches map[int32]shareFetch // the last fetch, by broker
	results map[int32]bool       // by partition: whether all acknowledgements of the current flush succeeded
}

// shareFetch is a ShareFetch request. A client has at most one per broker, and handles its response before the next.
type shareFetch struct {
	sent     int64
	answered bool
}

// lockMargin is how much earlier a lock may expire on the broker than by the client's estimate.
const lockMargin = 5 * time.Second

var ackStatus = [...]kgo.AckStatus{ledger.Accept: kgo.AckAccept, ledger.Reject: kgo.AckReject, ledger.Release: kgo.AckRelease}

// openShareClient gives the member a new client.
func (m *member) openShareClient() error {
	f := m.flow
	c := &shareClient{flow: f, conns: map[net.Conn]bool{}, fetches: map[int32]shareFetch{}, results: map[int32]bool{}}
	opts := append(f.run.Links.ClientOpts(fmt.Sprintf("consume-%d", m.number), "consume", f.plan.Topic.Name, f.plan.Group),
		kgo.ShareGroup(f.group), kgo.ConsumeTopics(f.topic.Plan.Name), kgo.ShareMaxRecords(int32(f.plan.Share.MaxRecords)),
		kgo.ShareAckCallback(c.onAcks), kgo.WithHooks(c, flow.ThrottleHook{To: &f.run.Metrics.ConsumeThrottle}, fetchBytesHook{&f.run.Metrics.Wire}),
	)
	if f.plan.Share.Acquire == "record_limit" {
		opts = append(opts, kgo.ShareMaxRecordsStrict())
	}
	client, err := kgo.NewClient(append(append(opts, fetchOpts(f.plan.Fetch)...), flow.ClientID(f.plan.ClientID)...)...)
	if err != nil {
		return err
	}
	c.client, m.client, m.share = client, client, c
	return nil
}

// pollShare is the main loop of a share group's member.
func (m *member) pollShare(ctx context.Context) {
	f := m.flow
	defer f.share.FetchLost() // leaving abandons the pending fetch
	var owed time.Duration
	for ctx.Err() == nil {
		fetches := m.client.PollFetches(ctx)
		f.noteErrors(fetches)
		kclient.BackOff(m.client, fetches)
		records := fetches.Records()
		acks, crashed := make([]shareAck, 0, len(records)), false
		for _, r := range records {
			ack := shareAck{record: r}
			if r.Partition < f.topic.Partitions { // the run writes nothing to partitions that were added later
				if _, err := m.pause(ctx, r, &owed); err != nil {
					return
				}
				stamp := f.deliver(r, 0, f.run.Clocks.NowNs(), m.e2e)
				if ack.ours = stamp.RunID == f.run.RunID; ack.ours {
					ack.kind, crashed = decide(f.plan.Share, f.run.Plan.Seed, stamp, r.DeliveryCount())
				}
			}
			if crashed {
				break
			}
			acks = append(acks, ack)
		}
		if !crashed {
			m.share.acknowledge(ctx, acks)
		} else if err := m.crash(ctx); err != nil {
			f.run.CountError(fmt.Errorf("restarting a member of %s: %w", f.name(), err))
			return
		}
	}
}

// decide returns what a member does with a delivery. It depends only on the seed, the record's identity and the
// delivery count.
func decide(share *plan.Share, seed uint64, s stamps.Stamp, count int32) (ack ledger.AckType, crash bool) {
	const mix = 0x9e3779b97f4a7c15
	var source rand.PCG
	draw := func() float64 { return float64(source.Uint64()>>11) / (1 << 53) }
	source.Seed(seed*mix^uint64(s.Producer)<<32^uint64(s.Partition), uint64(s.Sequence)*mix)
	record := draw()
	source.Seed(source.Uint64(), uint64(count)*mix)
	switch crash = draw() < share.Crash; {
	case record < share.Reject:
		return ledger.Reject, crash
	case record < share.Reject+share.Poison, draw() < share.Release:
		return ledger.Release, crash
	}
	return ledger.Accept, crash
}

// crash drops the member's connections, so that the brokers release its records, and replaces its client. The old
// client then leaves the group on a new connection. Otherwise the group would fill up with dead members, and the run
// would measure the session timeout.
func (m *member) crash(ctx context.Context) error {
	m.flow.share.Crashed()
	m.share.mu.Lock()
	for conn := range m.share.conns {
		_ = conn.Close() // the client sees the error
	}
	m.share.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, leaveTimeout)
	defer cancel()
	_ = m.client.LeaveGroupContext(ctx) // the member's session times out otherwise
	m.client.Close()
	m.flow.share.FetchLost()
	return m.openShareClient()
}

// shareAck is a member's decision about a delivery.
type shareAck struct {
	record *kgo.Record
	kind   ledger.AckType
	ours   bool // the record belongs to the load
}

// acknowledge sends the acknowledgements and waits for the results. The client reports them by partition, so one
// error leaves the outcome of all of a partition's acknowledgements unknown.
func (c *shareClient) acknowledge(ctx context.Context, acks []shareAck) {
	if len(acks) == 0 {
		return
	}
	group := c.flow.share
	c.mu.Lock()
	clear(c.results)
	c.mu.Unlock()
	for _, a := range acks {
		if a.ours {
			group.Acknowledging(a.record.Partition, a.record.Offset, a.kind)
		}
		a.record.Ack(ackStatus[a.kind])
	}
	if c.client.FlushAcks(ctx) != nil {
		return
	}
	now := c.flow.run.Clocks.NowNs()
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, a := range acks {
		if r := a.record; a.ours && c.results[r.Partition] {
			group.Confirmed(r.Partition, r.Offset, a.kind, r.DeliveryCount(), now, time.Until(r.AcquisitionDeadline()) > lockMargin)
		}
	}
}

func (c *shareClient) onAcks(_ *kgo.Client, results kgo.ShareAckResults) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, r := range results {
		ok, seen := c.results[r.Partition]
		c.results[r.Partition] = r.Err == nil && (ok || !seen)
	}
}

// OnBrokerConnect implements kgo.HookBrokerConnect.
func (c *shareClient) OnBrokerConnect(_ kgo.BrokerMetadata, _ time.Duration, conn net.Conn, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if err == nil {
		c.conns[conn] = true
	}
}

// OnBrokerDisconnect implements kgo.HookBrokerDisconnect.
func (c *shareClient) OnBrokerDisconnect(_ kgo.BrokerMetadata, conn net.Conn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.conns, conn)
}

// OnBrokerWrite implements kgo.HookBrokerWrite.
func (c *shareClient) OnBrokerWrite(broker kgo.BrokerMetadata, key int16, _ int, wait, took time.Duration, _ error) {
	if key == kmsg.ShareFetch.Int16() {
		sent := c.flow.run.Clocks.NowNs() - int64(wait+took)
		c.mu.Lock()
		defer c.mu.Unlock()
		c.fetches[broker.NodeID] = shareFetch{sent: sent}
	}
}

// OnBrokerRead implements kgo.HookBrokerRead.
func (c *shareClient) OnBrokerRead(broker kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, err error) {
	switch {
	case key != kmsg.ShareFetch.Int16():
	case err != nil:
		c.flow.share.FetchLost()
	default:
		c.mu.Lock()
		defer c.mu.Unlock()
		c.fetches[broker.NodeID] = shareFetch{c.fetches[broker.NodeID].sent, true}
	}
}

// OnFetchRecordBuffered implements kgo.HookFetchRecordBuffered.
func (c *shareClient) OnFetchRecordBuffered(r *kgo.Record) {
	f := c.flow
	if stamp, _ := stamps.Decode(r.Key, r.Value, kclient.StampHeader(r)); stamp.RunID != f.run.RunID || r.Partition >= f.topic.Partitions {
		return
	}
	d := ledger.Delivery{Partition: r.Partition, Offset: r.Offset, Count: r.DeliveryCount(), Broker: -1, Key: r.Key,
		Received: f.run.Clocks.NowNs()}
	if leaders := f.leaders.Load(); leaders != nil { // the client does not say which broker sent a record
		leader := (*leaders)[r.Partition].Leader
		c.mu.Lock()
		if fetch := c.fetches[leader]; fetch.answered { // otherwise the leader has changed
			d.Broker, d.Requested = leader, fetch.sent
		}
		c.mu.Unlock()
	}
	f.share.Delivered(d)
}
