package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/streambus/streambus/broker/admin/internal/kafka"
	"github.com/streambus/streambus/wire/client"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Cluster is a connection to one of the two clusters. Its methods send raw requests: franz-go's admin client answers from
// a metadata cache, and fails a whole call for one unauthorized topic.
type Cluster struct {
	Name    string // in messages
	User    string // as whom the mirror authenticates, if by a password
	Client  *kgo.Client
	Timeout time.Duration                      // of each request
	Explain func(what string, err error) error // adds advice to an error, and wraps it

	waits waitMeter
}

// Items per request, so that each request fits into the timeout however large the cluster is.
const (
	readBatch  = 500
	writeBatch = 100
)

// link sends requests to a cluster's client or to one of its brokers, each with the cluster's timeout.
type link struct {
	cluster *Cluster
	to      kmsg.Requestor
}

func (l link) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	ctx, cancel := context.WithTimeout(ctx, l.cluster.Timeout+fetchWait)
	defer cancel()
	l.cluster.waits.begin()
	resp, err := l.to.Request(ctx, client.ByName(req))
	l.cluster.waits.end(err)
	return resp, err
}

// Request sends a request to the broker that is responsible for it, or to any.
func (c *Cluster) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	return link{c, c.Client}.Request(ctx, req)
}

func (c *Cluster) broker(id int32) kmsg.Requestor { return link{c, c.Client.Broker(int(id))} }

// wrap says what failed on which cluster. For an authorization failure it names the permission that is needed.
func (c *Cluster) wrap(err error, what, needs string) error {
	switch what = c.Name + ": " + what; {
	case err == nil:
		return nil
	case denied(err):
		code, _ := errors.AsType[*kerr.Error](err)
		return fmt.Errorf("%s: %w", what, kafka.BrokerError{Code: code, Message: "the principal needs " + needs})
	}
	return requestError{c.Explain(what, err), c}
}

// requestError is the failure of a request to a cluster.
type requestError struct {
	error
	cluster *Cluster
}

func (e requestError) Unwrap() error { return e.error }

// caused reports whether err is a requestError of this cluster.
func (c *Cluster) caused(err error) bool {
	e, ok := errors.AsType[requestError](err)
	return ok && e.cluster == c
}

// metadata is a cluster's ID and the topics that the principal may describe.
type metadata struct {
	clusterID string
	brokers   []int32
	topics    map[string]*side
}

// metadata describes the named topics, or all but the internal ones. The offsets of the partitions are not filled in.
func (c *Cluster) metadata(ctx context.Context, names ...string) (metadata, error) {
	return c.metadataFrom(ctx, c, names)
}

func (c *Cluster) metadataFrom(ctx context.Context, via kmsg.Requestor, names []string) (metadata, error) {
	req := kmsg.NewPtrMetadataRequest()
	for _, name := range names {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &name})
	}
	resp, err := req.RequestWith(ctx, via)
	if err != nil {
		return metadata{}, c.wrap(err, "list topics", "DESCRIBE on the topics")
	}
	m := metadata{topics: map[string]*side{}}
	for _, b := range resp.Brokers {
		m.brokers = append(m.brokers, b.NodeID)
	}
	if resp.ClusterID != nil {
		m.clusterID = *resp.ClusterID
	}
	for _, t := range resp.Topics {
		if t.Topic == nil || (t.IsInternal && len(names) == 0) || t.ErrorCode == kerr.UnknownTopicOrPartition.Code {
			continue
		}
		name := *t.Topic
		s := &side{id: t.TopicID, logs: make([]partitionLog, len(t.Partitions))}
		if t.ErrorCode != 0 {
			s.err = c.wrap(kerr.ErrorForCode(t.ErrorCode), "describe topic "+name, "DESCRIBE on topic "+name)
		}
		for i := range s.logs {
			s.logs[i].route = route{partitionID{name, int32(i)}, t.TopicID, -1, -1}
		}
		for _, p := range t.Partitions {
			s.replicas = min(cmp.Or(s.replicas, len(p.Replicas)), len(p.Replicas))
			if p.Partition >= 0 && int(p.Partition) < len(s.logs) {
				l := &s.logs[p.Partition]
				l.leader, l.epoch, l.replicas, l.inSync = p.Leader, p.LeaderEpoch, len(p.Replicas), len(p.ISR)
			}
		}
		for i := range s.logs {
			if l := &s.logs[i]; l.leader < 0 {
				l.err = c.wrap(kerr.LeaderNotAvailable, l.String(), "")
			}
		}
		m.topics[name] = s
	}
	return m, nil
}

// probeName is a name that no resource has, so that only a wildcard ACL or a superuser is authorized for it.
const probeName = "__streambus_mirror_probe"

// routed is anything that is addressed to the leader of a partition.
type routed interface{ to() route }

func (r route) to() route { return r }

func (r route) partition() kafka.Partition {
	return kafka.Partition{Topic: r.topic, TopicID: r.topicID, Index: r.index}
}

// perLeader calls f with at most size items at a time that have the same leader. Leaders are served concurrently.
func perLeader[T routed](items []T, size int, f func(leader int32, items []T)) {
	byLeader := map[int32][]T{}
	for _, item := range items {
		leader := item.to().leader
		byLeader[leader] = append(byLeader[leader], item)
	}
	var wg sync.WaitGroup
	for leader, items := range byLeader {
		wg.Go(func() {
			for some := range slices.Chunk(items, size) {
				f(leader, some)
			}
		})
	}
	wg.Wait()
}

// byTopic groups items as requests do.
func byTopic[T routed](items []T) map[string][]T {
	topics := map[string][]T{}
	for _, item := range items {
		name := item.to().topic
		topics[name] = append(topics[name], item)
	}
	return topics
}
