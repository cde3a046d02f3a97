package admin

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/streambus/streambus/broker/admin/internal/kafka"
	"github.com/streambus/streambus/broker/internal/replicas/verify/status"
	"github.com/streambus/streambus/internal/backoff"
	"github.com/streambus/streambus/internal/sleep"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// The results of a ReplicaVerification.
const (
	ReplicasAgree      = status.Agree      // all replicas have the same contents
	ReplicasDiffer     = status.Differ     // at least two have different contents
	ReplicasCorrupt    = status.Corrupt    // one has corrupt records
	ReplicasIncomplete = status.Incomplete // one could not be compared
	ReplicaSingle      = "single"          // there is only one
)

// ReplicaVerification is the result of comparing the replicas of one partition.
type ReplicaVerification struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Result    string `json:"result"`
	Detail    string `json:"detail"`
}

// VerifyProgress is how far VerifyReplicas has come. The bytes are those of the leaders' logs.
type VerifyProgress struct {
	Done, Partitions int
	DoneBytes, Bytes int64
}

// VerifyReplicas has the leaders compare the in-sync replicas of some topics, or of all, and waits for the results, which
// are sorted. The brokers replace a replica that a majority outvotes. progress may be nil. The client's timeout bounds
// only the wait for a leader that does not respond. Only StreamBus supports it.
func (c *Client) VerifyReplicas(ctx context.Context, progress func(VerifyProgress), topics ...string) ([]ReplicaVerification, error) {
	v := verification{c: c, tickets: map[int32]string{}, partitions: map[partitionKey]*verifiedPartition{}}
	if err := v.list(ctx, topics); err != nil {
		return nil, err
	}
	for interval := pollInterval / 4; len(v.pendingTopics()) > 0; interval = backoff.Next(interval, 0, time.Second) {
		if err := v.poll(ctx); err != nil {
			return nil, err
		}
		if progress != nil {
			progress(v.progress())
		}
		if len(v.pendingTopics()) > 0 {
			_ = sleep.For(ctx, interval)
		}
	}
	var all []ReplicaVerification
	for _, p := range v.order {
		all = append(all, ReplicaVerification{p.Topic, p.Partition.Partition, p.Result, p.Detail})
	}
	return all, nil
}

// verification is a VerifyReplicas in progress.
type verification struct {
	c          *Client
	tickets    map[int32]string // by broker
	partitions map[partitionKey]*verifiedPartition
	order      []*verifiedPartition
}

type verifiedPartition struct {
	status.Partition
	heard time.Time // when a leader last reported it
}

// list finds the partitions of the topics.
func (v *verification) list(ctx context.Context, topics []string) error {
	ctx, done := v.c.withTimeout(ctx)
	defer done()
	_, _, informant, err := describeNodes(ctx, v.c)
	if err != nil {
		return err
	}
	all, err := allTopicsFrom(ctx, v.c, informant)
	if err != nil {
		return err
	}
	for _, name := range topics {
		if !slices.Contains(topicNames(all), name) {
			return v.c.responseError("verify topic "+name, kerr.UnknownTopicOrPartition.Code, nil)
		}
	}
	for _, t := range all {
		name := deref(t.Topic, "")
		if len(topics) > 0 && !slices.Contains(topics, name) {
			continue
		}
		for _, p := range t.Partitions {
			x := &verifiedPartition{status.Partition{Topic: name, Partition: p.Partition, Result: status.Pending}, time.Now()}
			if len(p.Replicas) < 2 {
				x.Result = ReplicaSingle
			}
			v.partitions[partitionKey{name, p.Partition}], v.order = x, append(v.order, x)
		}
	}
	return nil
}

func (v *verification) pendingTopics() (topics []string) {
	for _, p := range v.order {
		if p.Result == status.Pending {
			topics = append(topics, p.Topic)
		}
	}
	return slices.Compact(topics)
}

func (v *verification) progress() VerifyProgress {
	all := VerifyProgress{Partitions: len(v.order)}
	for _, p := range v.order {
		all.Bytes += p.Bytes
		if p.Result == status.Pending {
			all.DoneBytes += min(p.ReadBytes, p.Bytes)
		} else {
			all.Done, all.DoneBytes = all.Done+1, all.DoneBytes+p.Bytes
		}
	}
	return all
}

// verifyReport is one broker's response.
type verifyReport struct {
	ticket     string
	partitions []status.Partition
	err        error
}

// poll asks all live brokers, because one that has found a difference may have given up its leadership since.
func (v *verification) poll(parent context.Context) error {
	ctx, done := v.c.withTimeout(parent)
	defer done()
	nodes, _, informant, err := describeNodes(ctx, v.c)
	if err != nil {
		return err
	}
	topics, reports := v.pendingTopics(), map[int32]*verifyReport{}
	var wg sync.WaitGroup
	for _, n := range nodes {
		if n.State == "here" {
			r := &verifyReport{ticket: v.tickets[n.ID]}
			reports[n.ID] = r
			wg.Go(func() { r.err = v.ask(ctx, n.ID, topics, r) })
		}
	}
	wg.Wait()
	if parent.Err() != nil {
		return context.Cause(parent)
	}
	began := time.Now()
	for _, id := range slices.Sorted(maps.Keys(reports)) {
		r := reports[id]
		if errors.Is(r.err, kerr.ClusterAuthorizationFailed) {
			return r.err
		}
		v.tickets[id] = r.ticket
		for _, s := range r.partitions {
			p := v.partitions[partitionKey{s.Topic, s.Partition}]
			if p != nil && (p.Result == status.Pending || s.Result == status.Differ) {
				p.Partition, p.heard = s, began
			}
		}
	}
	if slices.ContainsFunc(v.order, func(p *verifiedPartition) bool { return p.Result == status.Pending && p.heard.Before(began) }) {
		return v.giveUp(parent, informant, reports, began)
	}
	return nil
}

// giveUp ends the wait for the partitions that no broker has reported in a poll, if their leader cannot compare replicas or
// the client's timeout has passed.
func (v *verification) giveUp(ctx context.Context, informant kmsg.Requestor, reports map[int32]*verifyReport, poll time.Time) error {
	ctx, done := v.c.withTimeout(ctx)
	defer done()
	all, err := allTopicsFrom(ctx, v.c, informant)
	if err != nil {
		return context.Cause(ctx) // nil, unless the next poll would fail too
	}
	leaders := map[partitionKey]int32{}
	for _, t := range all {
		for _, p := range t.Partitions {
			leaders[partitionKey{deref(t.Topic, ""), p.Partition}] = p.Leader
		}
	}
	for key, p := range v.partitions {
		switch leader, exists := leaders[key]; {
		case p.Result != status.Pending || !p.heard.Before(poll):
		case reports[leader] != nil && exists && errors.Is(reports[leader].err, ErrUnsupported):
			p.Result, p.Detail = status.Incomplete, fmt.Sprintf("its leader, broker %d, runs an older release or is not StreamBus", leader)
		case poll.Sub(p.heard) < v.c.o.Timeout:
		case !exists:
			p.Result, p.Detail = status.Incomplete, "the topic was deleted"
		case leader < 0:
			p.Result, p.Detail = status.Incomplete, "it has no leader"
		default:
			p.Result, p.Detail = status.Incomplete, fmt.Sprintf("its leader, broker %d, does not report it", leader)
		}
	}
	return nil
}

// ask sends one broker the request of package status.
func (v *verification) ask(ctx context.Context, broker int32, topics []string, r *verifyReport) error {
	what := fmt.Sprintf("verify the replicas on broker %d", broker)
	query := kafka.ConfigQuery{Type: kmsg.ConfigResourceType(status.ResourceType), Keys: topics}
	entries, err := query.DescribeOne(ctx, retrying{v.c.kgo.Broker(int(broker))}, r.ticket)
	if errors.Is(err, kerr.InvalidRequest) {
		return fmt.Errorf("%s: %w", what, ErrUnsupported)
	}
	for _, entry := range entries {
		var p status.Partition
		if value := deref(entry.Value, ""); entry.Name == status.TicketEntry {
			r.ticket = value
		} else if json.Unmarshal([]byte(value), &p) == nil {
			r.partitions = append(r.partitions, p)
		}
	}
	return v.c.explain(what, err)
}
