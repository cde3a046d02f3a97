package mirror

import (
	"cmp"
	"context"
	"errors"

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
	resp, err := send[*kmsg.DescribeShareGroupOffsetsResponse](ctx, c, c.Client, req)
	if err == nil && len(resp.Groups) != 1 {
		err = errNoResponse
	}
	if err == nil {
		err = codeError(resp.Groups[0].ErrorCode, resp.Groups[0].ErrorMessage)
		for _, t := range resp.Groups[0].Topics {
			for _, p := range t.Partitions {
				err = cmp.Or(err, codeError(p.ErrorCode, p.ErrorMessage))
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
	resp, err := send[*kmsg.AlterShareGroupOffsetsResponse](ctx, c, c.Client, req)
	if err == nil {
		err = codeError(resp.ErrorCode, resp.ErrorMessage)
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				err = cmp.Or(err, codeError(p.ErrorCode, p.ErrorMessage))
			}
		}
	}
	return c.wrap(err, "set the start offsets of share group "+group, "READ on group "+group+" and on its topics")
}

// groupSettings returns the effective settings of a group, which need not exist.
func (c *Cluster) groupSettings(ctx context.Context, group string) (s settings, err error) {
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.Resources = []kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: group}}
	resp, err := send[*kmsg.DescribeConfigsResponse](ctx, c, c.Client, req)
	if err == nil && len(resp.Resources) != 1 {
		err = errNoResponse
	}
	if err == nil {
		r := resp.Resources[0]
		s, err = settingsOf(r.Configs, resp.Version), codeError(r.ErrorCode, r.ErrorMessage)
	}
	return s, c.wrap(err, "describe the settings of group "+group, "DESCRIBE_CONFIGS on group "+group)
}

// setGroupSettings applies the source's values atomically.
func (c *Cluster) setGroupSettings(ctx context.Context, group string, all []settingDifference) error {
	if len(all) == 0 {
		return nil
	}
	r := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: group}
	for _, d := range all {
		r.Configs = append(r.Configs,
			kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: d.key, Op: kmsg.IncrementalAlterConfigOpSet, Value: &d.source})
	}
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Resources = append(req.Resources, r)
	resp, err := send[*kmsg.IncrementalAlterConfigsResponse](ctx, c, c.Client, req)
	if err == nil {
		for _, r := range resp.Resources {
			err = cmp.Or(err, codeError(r.ErrorCode, r.ErrorMessage))
		}
	}
	return c.wrap(err, "change the settings of group "+group, "ALTER_CONFIGS on group "+group)
}
