package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/streambus/streambus/broker/admin/internal/kafka"
	"github.com/streambus/streambus/internal/sleep"
	"github.com/streambus/streambus/wire"
	"github.com/streambus/streambus/wire/client/groups"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Share groups (KIP-932) have their own requests. The methods for groups use them if a group turns out to be one. The
// start offset of a share partition takes the place of the committed offset.

// isShareGroup reports whether a group is known to be a share group.
func (c *Client) isShareGroup(ctx context.Context, group string) bool {
	g, err := groups.DescribeOne(ctx, c.kgo, group)
	return err == nil && g.Type == groups.Share
}

func notShareGroup(group string) error {
	return fmt.Errorf("group %s exists and is not a share group; choose another name, or delete it", group)
}

// shareOffsets returns a share group's start offsets. A group that does not exist has none. It retries until ctx ends,
// because franz-go does not wait for a cluster's first coordinator.
func (c *Client) shareOffsets(ctx context.Context, group string) (kadm.ShareOffsets, error) {
	for {
		all, err := c.kadm.DescribeShareGroupOffsets(ctx, group)
		err = cmp.Or(err, all[group].Err, all[group].Offsets.Error())
		if err != nil && kafka.Retriable(err) {
			if sleep.For(ctx, retryBackoff) == nil {
				continue
			}
		}
		return all[group].Offsets, err
	}
}

// ShareLag is a Lag with the details of a share group, which only StreamBus reports. They are -1 if unknown.
type ShareLag struct {
	Group     string `json:"group"`
	State     string `json:"state"`
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Committed int64  `json:"committed"`
	End       int64  `json:"end"`
	Lag       int64  `json:"lag"`
	Member    string `json:"member"`
	Client    string `json:"client"`
	Host      string `json:"host"`

	OldestSeconds int64 `json:"oldest_seconds"` // the age of the oldest unfinished record
	Retrying      int64 `json:"retrying"`       // records that wait for another attempt
	Dead          int64 `json:"dead_pending"`   // records that wait for their dead letters
	Lost          int64 `json:"lost"`           // offsets that were deleted before they were finished, since the last reset
}

// ShareLags adds the details of share groups to the rows of Lags. It returns nil if no row has any.
func (c *Client) ShareLags(ctx context.Context, lags []Lag) (rows []ShareLag) {
	ctx, done := c.withTimeout(ctx)
	defer done()
	byGroup, found := map[string]map[jobID]wire.ShareDetails{}, false
	for _, l := range lags {
		if _, asked := byGroup[l.Group]; !asked && l.Member == "" {
			byGroup[l.Group] = c.shareDetails(ctx, l.Group)
		}
		row := ShareLag{l.Group, l.State, l.Topic, l.Partition, l.Committed, l.End, l.Lag, l.Member, l.Client, l.Host, -1, -1, -1, -1}
		if d, ok := byGroup[l.Group][jobID{topic: l.Topic, partition: l.Partition}]; ok {
			found, row.Retrying, row.Dead, row.Lost = true, d.Retrying, d.Dead, d.Lost
			if d.OldestAgeMs >= 0 {
				row.OldestSeconds = d.OldestAgeMs / 1000
			}
		}
		rows = append(rows, row)
	}
	if !found {
		return nil
	}
	return rows
}

// shareDetails returns the details of a share group's partitions, or none if the cluster does not report them.
func (c *Client) shareDetails(ctx context.Context, group string) map[jobID]wire.ShareDetails {
	req := kmsg.NewPtrDescribeShareGroupOffsetsRequest()
	req.Groups = []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: group}}
	req.Groups[0].UnknownTags.Set(wire.TagShareDetails, nil)
	resp, err := call[*kmsg.DescribeShareGroupOffsetsResponse](ctx, c, "offsets of share group "+group, req)
	if err != nil || len(resp.Groups) != 1 {
		return nil
	}
	all := map[jobID]wire.ShareDetails{}
	for _, t := range resp.Groups[0].Topics {
		for _, p := range t.Partitions {
			p.UnknownTags.Each(func(tag uint32, field []byte) {
				if d, ok := wire.ParseShareDetails(field); ok && tag == wire.TagShareDetails {
					all[jobID{topic: t.Topic, partition: p.Partition}] = d
				}
			})
		}
	}
	return all
}

// shareTopics returns the topics in which a share group has offsets.
func (c *Client) shareTopics(ctx context.Context, group string) (map[string]bool, error) {
	ctx, done := c.withTimeout(ctx)
	defer done()
	offsets, err := c.shareOffsets(ctx, group)
	if err != nil {
		return nil, c.explain("offsets of share group "+group, err)
	}
	topics := map[string]bool{}
	for topic := range offsets {
		topics[topic] = true
	}
	return topics, nil
}

// groupOffsets returns the committed offsets of a group, or the start offsets of a share group.
func (c *Client) groupOffsets(ctx context.Context, group string) (kadm.OffsetResponses, error) {
	if !c.isShareGroup(ctx, group) {
		return c.kadm.FetchOffsets(ctx, group)
	}
	offsets, err := c.shareOffsets(ctx, group)
	all := kadm.OffsetResponses{}
	offsets.Each(func(o kadm.ShareOffset) {
		all.Add(kadm.OffsetResponse{Offset: kadm.Offset{Topic: o.Topic, Partition: o.Partition, At: o.StartOffset}})
	})
	return all, err
}

// ResetShareOffsets is ResetOffsets for a share group, which it creates if necessary. All records from the new start
// offsets on are delivered, including those that were already accepted.
func (c *Client) ResetShareOffsets(ctx context.Context, group string, plan []OffsetReset) error {
	ctx, done := c.withTimeout(ctx)
	defer done()
	req := kmsg.NewPtrAlterShareGroupOffsetsRequest()
	req.GroupID = group
	for _, m := range plan {
		if n := len(req.Topics); n == 0 || req.Topics[n-1].Topic != m.Topic {
			req.Topics = append(req.Topics, kmsg.AlterShareGroupOffsetsRequestTopic{Topic: m.Topic})
		}
		t := &req.Topics[len(req.Topics)-1]
		t.Partitions = append(t.Partitions, kmsg.AlterShareGroupOffsetsRequestTopicPartition{Partition: m.Partition, StartOffset: m.To})
	}
	what := "reset offsets of share group " + group
	resp, err := call[*kmsg.AlterShareGroupOffsetsResponse](ctx, c, what, req)
	if err != nil {
		return err
	}
	if resp.ErrorCode == kerr.GroupIDNotFound.Code {
		return notShareGroup(group)
	}
	errs := []error{c.responseError(what, resp.ErrorCode, resp.ErrorMessage)}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if resp.ErrorCode == 0 { // Kafka repeats a group's error for each partition
				errs = append(errs, c.responseError(fmt.Sprintf("%s for %s-%d", what, t.Topic, p.Partition), p.ErrorCode, p.ErrorMessage))
			}
		}
	}
	return errors.Join(errs...)
}

// deleteShareOffsets is DeleteOffsets for a share group.
func (c *Client) deleteShareOffsets(ctx context.Context, group string, scope Scope) ([]DeletedOffset, error) {
	topics := slices.Sorted(maps.Keys(scope))
	for _, topic := range topics {
		if len(scope[topic]) > 0 {
			return nil, fmt.Errorf("%w: a share group's offsets are deleted for whole topics; name %s without partitions", ErrOptions, topic)
		}
	}
	what := "delete offsets of share group " + group
	before, err := c.shareOffsets(ctx, group)
	if err != nil {
		return nil, c.explain(what, err)
	}
	results, err := c.kadm.DeleteShareGroupOffsets(ctx, group, topics...)
	if err != nil {
		return nil, c.explain(what, err)
	}
	rows, errs := []DeletedOffset{}, []error{}
	for _, topic := range topics {
		if err := results[topic]; err != nil {
			errs = append(errs, c.explain(what+" for "+topic, err))
			continue
		}
		for _, p := range slices.Sorted(maps.Keys(before[topic])) {
			rows = append(rows, DeletedOffset{group, topic, p})
		}
	}
	return rows, errors.Join(errs...)
}
