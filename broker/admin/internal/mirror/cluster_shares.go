package mirror

import (
	"cmp"
	"context"
	"errors"

	"github.com/streambus/streambus/broker/admin/internal/kafka"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A share group is mirrored like a consumer group, with its start offsets as the committed offsets. The protocol does
// not reveal which records above them are finished, so the target delivers those again.

// fetchStartOffsets returns the start offsets of a share group. One that is not resolved yet is noCommit.
func (c *Cluster) fetchStartOffsets(ctx context.Context, group string) committed {
	req := kmsg.NewPtrDescribeShareGroupOffsetsRequest()
	req.Groups = []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: group}}
	g := committed{offsets: map[partitionID]commit{}, lags: map[partitionID]int64{}}
	resp, err := req.RequestWith(ctx, c)
	if err == nil && len(resp.Groups) != 1 {
		err = kafka.ErrOmitted
	}
	if err == nil {
		err = kafka.Error(resp.Groups[0].ErrorCode, resp.Groups[0].ErrorMessage)
		for _, t := range resp.Groups[0].Topics {
			for _, p := range t.Partitions {
				err = cmp.Or(err, kafka.Error(p.ErrorCode, p.ErrorMessage))
				g.offsets[partitionID{t.Topic, p.Partition}] = commit{offset: max(p.StartOffset, noCommit.offset)}
				if resp.Version >= 1 && p.StartOffset >= 0 && p.Lag >= 0 {
					g.lags[partitionID{t.Topic, p.Partition}] = p.Lag
				}
			}
		}
	}
	if !errors.Is(err, kerr.GroupIDNotFound) {
		g.err = c.wrap(err, "fetch the start offsets of share group "+group, "DESCRIBE on group "+group)
	}
	return g
}

// alterStartOffsets sets and clears start offsets, which the coordinator refuses while the group has members.
func (c *Cluster) alterStartOffsets(ctx context.Context, group string, commits []routedCommit, cleared []route) error {
	for _, r := range cleared {
		commits = append(commits, routedCommit{r, noCommit})
	}
	if len(commits) == 0 {
		return nil
	}
	req := kmsg.NewPtrAlterShareGroupOffsetsRequest()
	req.GroupID = group
	for name, commits := range byTopic(commits) {
		t := kmsg.AlterShareGroupOffsetsRequestTopic{Topic: name}
		for _, one := range commits {
			t.Partitions = append(t.Partitions, kmsg.AlterShareGroupOffsetsRequestTopicPartition{Partition: one.index, StartOffset: one.offset})
		}
		req.Topics = append(req.Topics, t)
	}
	resp, err := req.RequestWith(ctx, c)
	if err == nil {
		err = kafka.Error(resp.ErrorCode, resp.ErrorMessage)
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				err = cmp.Or(err, kafka.Error(p.ErrorCode, p.ErrorMessage))
			}
		}
	}
	return c.wrap(err, "set the start offsets of share group "+group, "READ on group "+group+" and on its topics")
}

// groupSettings returns the effective settings of a group, which need not exist.
func (c *Cluster) groupSettings(ctx context.Context, group string) (settings, error) {
	configs, err := kafka.ConfigQuery{Type: kmsg.ConfigResourceTypeGroupConfig}.DescribeOne(ctx, c, group)
	return settingsOf(configs), c.wrap(err, "describe the settings of group "+group, "DESCRIBE_CONFIGS on group "+group)
}

// setGroupSettings applies the source's values atomically.
func (c *Cluster) setGroupSettings(ctx context.Context, group string, all []settingDifference) error {
	if len(all) == 0 {
		return nil
	}
	var changes []kafka.Change
	for _, d := range all {
		changes = append(changes, kafka.Change{Name: d.key, Value: &d.source})
	}
	err := kafka.ConfigUpdate{Type: kmsg.ConfigResourceTypeGroupConfig}.AlterOne(ctx, c, group, changes...)
	return c.wrap(err, "change the settings of group "+group, "ALTER_CONFIGS on group "+group)
}
