package mirror

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/streambus/streambus/broker/admin/internal/kafka"
	"github.com/streambus/streambus/wire/client/groups"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// listGroups returns the groups that the principal may describe.
func (c *Cluster) listGroups(ctx context.Context) (map[string]groups.Listed, error) {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	listed, err := groups.List(ctx, c.Client)
	return listed, c.wrap(err, "list groups", "DESCRIBE on the cluster")
}

// describeGroups returns an entry for each name. A group that has been deleted since it was listed is no error.
func (c *Cluster) describeGroups(ctx context.Context, names []string) (map[string]groups.Group, error) {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	all, err := groups.Describe(ctx, c.Client, names...)
	for _, g := range all {
		if !errors.Is(g.Err, kerr.GroupIDNotFound) {
			err = cmp.Or(err, g.Err)
		}
	}
	return all, c.wrap(err, "describe groups", "DESCRIBE on the groups")
}

// checkSeesAllGroups returns an error if listGroups may omit groups, which brokers do silently.
func (c *Cluster) checkSeesAllGroups(ctx context.Context) error {
	// DescribeACLs needs the same permission as listing all groups, and says so when it is missing.
	_, err := c.describeACLs(ctx, probeName)
	if err == nil || errors.Is(err, kerr.SecurityDisabled) {
		return nil
	}
	if !permanent(err) {
		return err
	}
	// Otherwise the principal must be allowed to describe a group that no ACL names.
	if err := c.fetchOffsets(ctx, []string{probeName})[probeName].err; !denied(err) {
		return err
	}
	return c.wrap(kerr.GroupAuthorizationFailed, "list all groups", "DESCRIBE on the cluster or on group *; "+
		"without it, the offsets of the groups that it cannot see are not mirrored")
}

// committed is the offsets of one group.
type committed struct {
	offsets map[partitionID]commit
	lags    map[partitionID]int64 // a share group's unfinished records, where the cluster reports them
	err     error
}

func (c committed) of(id partitionID) commit {
	if offset, ok := c.offsets[id]; ok {
		return offset
	}
	return noCommit
}

// fetchGroups returns the committed offsets of every group, or the start offsets of a share group.
func (c *Cluster) fetchGroups(ctx context.Context, groups []string, isShare func(string) bool) map[string]committed {
	all := c.fetchOffsets(ctx, slices.DeleteFunc(slices.Clone(groups), isShare))
	for _, name := range groups {
		if isShare(name) {
			all[name] = c.fetchStartOffsets(ctx, name)
		}
	}
	return all
}

// fetchOffsets returns a result for every group.
func (c *Cluster) fetchOffsets(ctx context.Context, groups []string) map[string]committed {
	all := make(map[string]committed, len(groups))
	for some := range slices.Chunk(groups, readBatch) {
		ctx, cancel := context.WithTimeout(ctx, c.Timeout)
		responses := kadm.NewClient(c.Client).FetchManyOffsets(ctx, some...)
		cancel()
		for _, name := range some {
			resp, ok := responses[name]
			g := committed{offsets: map[partitionID]commit{}, err: resp.Err}
			resp.Fetched.Each(func(o kadm.OffsetResponse) {
				g.err = cmp.Or(g.err, o.Err)
				if o.At >= 0 {
					g.offsets[partitionID{o.Topic, o.Partition}] = commit{o.At, o.Metadata}
				}
			})
			switch {
			case !ok:
				g.err = kafka.ErrOmitted
			case errors.Is(g.err, kerr.GroupIDNotFound):
				g.err = nil
			}
			g.err = c.wrap(g.err, "fetch the offsets of group "+name, "DESCRIBE on group "+name)
			all[name] = g
		}
	}
	return all
}

var errNoStableOffsets = errors.New("the source does not report offsets that wait for a transaction marker")

// hasPendingOffsets reports whether a transaction without a marker has a group's offsets in some topics. It names each
// partition, because Kafka otherwise omits one without an earlier commit. For Kafka before 2.5, it returns errNoStableOffsets.
func (c *Cluster) hasPendingOffsets(ctx context.Context, group string, topics map[string]*side) (bool, error) {
	const firstWithRequireStable = 7
	asked := kmsg.NewOffsetFetchRequestGroup()
	asked.Group = group
	for name, s := range topics {
		t := kmsg.OffsetFetchRequestGroupTopic{Topic: name, TopicID: s.id}
		for _, l := range s.logs {
			t.Partitions = append(t.Partitions, l.index)
		}
		asked.Topics = append(asked.Topics, t)
	}
	req := kmsg.OffsetFetchRequest{RequireStable: true, Groups: []kmsg.OffsetFetchRequestGroup{asked}}
	resp, err := req.RequestWith(ctx, c)
	switch {
	case err != nil:
	case resp.Version < firstWithRequireStable:
		return false, errNoStableOffsets
	case len(resp.Groups) != 1:
		err = kafka.ErrOmitted
	case resp.Groups[0].ErrorCode != kerr.GroupIDNotFound.Code:
		err = kerr.ErrorForCode(resp.Groups[0].ErrorCode)
		for _, t := range resp.Groups[0].Topics {
			for _, p := range t.Partitions {
				if p.ErrorCode == kerr.UnstableOffsetCommit.Code {
					return true, nil
				}
				err = cmp.Or(err, kerr.ErrorForCode(p.ErrorCode))
			}
		}
	}
	return false, c.wrap(err, "look for pending offsets of group "+group, "DESCRIBE on group "+group)
}

// routedCommit is a commit for a partition.
type routedCommit struct {
	route
	commit
}

// changeOffsets commits and deletes the offsets of a group, or the start offsets of a share group.
func (c *Cluster) changeOffsets(ctx context.Context, group string, share bool, commits []routedCommit, deletes []route) (err error) {
	if share {
		return c.alterStartOffsets(ctx, group, commits, deletes)
	}
	if len(commits) > 0 {
		err = c.commitOffsets(ctx, group, commits)
	}
	if len(deletes) > 0 && err == nil {
		err = c.deleteOffsets(ctx, group, deletes)
	}
	return err
}

// commitOffsets commits for a group from outside, which the coordinator refuses while the group has members.
func (c *Cluster) commitOffsets(ctx context.Context, group string, commits []routedCommit) error {
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Group = group
	for name, commits := range byTopic(commits) {
		t := kmsg.OffsetCommitRequestTopic{Topic: name, TopicID: commits[0].topicID}
		for _, one := range commits {
			p := kmsg.NewOffsetCommitRequestTopicPartition()
			p.Partition, p.Offset, p.Metadata = one.index, one.offset, &one.metadata
			t.Partitions = append(t.Partitions, p)
		}
		req.Topics = append(req.Topics, t)
	}
	var via kmsg.Requestor = c
	if slices.ContainsFunc(commits, func(one routedCommit) bool { return one.topicID == topicID{} }) { // see client.ByName
		find, cancel := context.WithTimeout(ctx, c.Timeout)
		coordinator := kadm.NewClient(c.Client).FindGroupCoordinators(find, group)[group]
		cancel()
		if coordinator.Err != nil {
			return c.wrap(coordinator.Err, "find the coordinator of group "+group, "DESCRIBE on group "+group)
		}
		via = c.broker(coordinator.NodeID)
	}
	resp, err := req.RequestWith(ctx, via)
	if err == nil {
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				err = cmp.Or(err, kerr.ErrorForCode(p.ErrorCode))
			}
		}
	}
	return c.wrap(err, "commit the offsets of group "+group, "READ on group "+group+" and on its topics")
}

func (c *Cluster) deleteOffsets(ctx context.Context, group string, partitions []route) error {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	var set kadm.TopicsSet
	for _, p := range partitions {
		set.Add(p.topic, p.index)
	}
	deleted, err := kadm.NewClient(c.Client).DeleteOffsets(ctx, group, set)
	return c.wrap(cmp.Or(err, deleted.Error()), "delete offsets of group "+group, "DELETE on group "+group)
}
