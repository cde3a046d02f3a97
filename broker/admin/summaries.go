package admin

import (
	"cmp"
	"context"
	"encoding/base64"
	"fmt"

	"github.com/streambus/streambus/broker/admin/internal/kafka"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// TopicHealth is a topic with the number of its partitions that have a problem.
type TopicHealth struct {
	Topic
	Offline         int `json:"offline"`          // without a leader
	UnderReplicated int `json:"under_replicated"` // with a leader, and a replica outside the ISR
}

// TopicsHealth lists the named topics, or all including the internal ones.
func (c *Client) TopicsHealth(ctx context.Context, topics ...string) ([]TopicHealth, error) {
	ctx, done := c.withTimeout(ctx)
	defer done()
	known, err := c.lookupTopics(ctx, topics)
	rows := make([]TopicHealth, len(known))
	for i, t := range known {
		rows[i].Topic = topicRow(t)
		for _, p := range t.Partitions {
			rows[i].count(p.Leader, p.Replicas, p.ISR)
		}
	}
	return rows, err
}

func (t *TopicHealth) count(leader int32, replicas, isr []int32) {
	if leader < 0 {
		t.Offline++
	} else if len(isr) < len(replicas) {
		t.UnderReplicated++
	}
}

// LookupTopics describes topics in one request. Each name is in exactly one of the results.
func (c *Client) LookupTopics(ctx context.Context, names ...string) (found map[string]TopicHealth, failed map[string]error) {
	found, failed = map[string]TopicHealth{}, map[string]error{}
	if len(names) == 0 { // a request would return all topics
		return found, failed
	}
	ctx, done := c.withTimeout(ctx)
	defer done()
	req := kmsg.NewPtrMetadataRequest() // kadm fails as a whole if one topic is denied
	for _, name := range names {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &name})
	}
	resp, err := call[*kmsg.MetadataResponse](ctx, c, "describe topics", req)
	for _, name := range names {
		failed[name] = cmp.Or(err, kafka.ErrOmitted)
	}
	if err != nil {
		return found, failed
	}
	for _, t := range resp.Topics {
		name := deref(t.Topic, "")
		if t.ErrorCode != 0 {
			failed[name] = c.responseError("topic "+name, t.ErrorCode, nil)
			continue
		}
		row := TopicHealth{Topic: topicRow(kadm.TopicDetail{Topic: name, ID: t.TopicID, IsInternal: t.IsInternal})}
		for _, p := range t.Partitions {
			row.Partitions, row.Replication = row.Partitions+1, len(p.Replicas)
			row.count(p.Leader, p.Replicas, p.ISR)
		}
		found[name] = row
		delete(failed, name)
	}
	return found, failed
}

// PartitionSizes returns the size in bytes of each partition's largest replica, by topic. It omits the replicas of
// brokers that do not respond, and reports those in the error.
func (c *Client) PartitionSizes(ctx context.Context) (map[string]map[int32]int64, error) {
	ctx, done := c.withTimeout(ctx)
	defer done()
	all, err := c.kadm.DescribeAllLogDirs(ctx, nil)
	sizes := map[string]map[int32]int64{}
	all.Each(func(d kadm.DescribedLogDir) {
		d.Topics.Each(func(p kadm.DescribedLogDirPartition) {
			if sizes[p.Topic] == nil {
				sizes[p.Topic] = map[int32]int64{}
			}
			sizes[p.Topic][p.Partition] = max(sizes[p.Topic][p.Partition], p.Size)
		})
	})
	return sizes, c.explain("describe data directories", err)
}

// DeleteTopicByID deletes the topic with an ID as in [Topic], but never a newer topic of the same name.
func (c *Client) DeleteTopicByID(ctx context.Context, id string) error {
	var topic kmsg.DeleteTopicsRequestTopic
	raw, err := base64.RawURLEncoding.DecodeString(id)
	if err != nil || len(raw) != len(topic.TopicID) {
		return fmt.Errorf("%w: %q is not a topic ID", ErrOptions, id)
	}
	topic.TopicID = [16]byte(raw)
	ctx, done := c.withTimeout(ctx)
	defer done()
	return c.explain("delete topic "+id, kafka.DeleteTopic(ctx, c.kgo, topic, c.o.Timeout))
}
