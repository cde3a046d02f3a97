package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/streambus/streambus/broker/admin/internal/kafka"
	"github.com/streambus/streambus/wire/client"
	"github.com/streambus/streambus/wire/client/groups"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
)

// Brokers silently omit from a listing what the principal may not describe. This file detects that for Metadata and
// ListTransactions, and checkSeesAllGroups does for ListGroups. OffsetFetch, DescribeShareGroupOffsets and
// DescribeTransactions omit only the topics that Metadata omits too.

// checkListings returns a row for each permission whose lack can hide ACLs or transactional IDs. The target's topics and
// groups need no row: the mirror names them in its requests, which then fail.
func (in *inspection) checkListings(ctx context.Context) (checks []Check) {
	if err := in.ofSource().policyErr; denied(err) {
		checks = append(checks, lacksDescribe("source", "cluster", "the cluster",
			"it cannot tell whether an ACL hides topics, groups or transactional IDs from it"))
	} else if !permanent(err) {
		checks = unlessDenied("access", "mirror/*", err)
	}
	transactions := func(side string, c *Cluster) {
		ids, err := c.hiddenTransactionalIDs(ctx)
		checks = append(checks, unlessDenied("access", "mirror/*", err)...)
		for _, pattern := range ids {
			checks = append(checks, lacksDescribe(side, "transactional-id/"+pattern, "transactional ID "+pattern,
				"it cannot tell whether a transactional producer has the same producer ID on both clusters"))
		}
	}
	transactions("source", in.source)
	transactions("target", in.target)
	return checks
}

func lacksDescribe(side, name, what, consequence string) Check {
	c := newCheck("access", "mirror/"+side+"/"+name, "", "denied", Differs,
		fmt.Sprintf("the mirror's principal lacks DESCRIBE on %s on the %s, so %s", what, side, consequence))
	if side == "source" {
		c.Source, c.Target = c.Target, c.Source
	}
	return c
}

func (in *inspection) checkHiddenTopics(context.Context) []Check {
	_, err := in.hidden()
	return append(in.hiddenPatterns(false), unlessDenied("access", "mirror/*", err)...)
}

func (in *inspection) checkPartlyHiddenTopics(context.Context) []Check {
	return in.hiddenPatterns(true)
}

// hiddenPatterns returns a row for each pattern of selected topics that is hidden partly, or wholly. A principal that is
// granted only the topics that it is to copy sees some topics of a hidden pattern. A DENY hides them all.
func (in *inspection) hiddenPatterns(partly bool) (checks []Check) {
	patterns, _ := in.hidden()
	for _, pattern := range patterns {
		prefix, prefixed := strings.CutSuffix(pattern, "*")
		visible := func(t *topic) bool { return prefixed && t.source != nil && strings.HasPrefix(t.name, prefix) }
		if slices.ContainsFunc(in.s.topics, visible) == partly {
			checks = append(checks, lacksDescribe("source", "topic/"+pattern, "topic "+pattern,
				"topics that it cannot see are neither mirrored nor compared; grant it, narrow --topic, or waive this check"))
		}
	}
	return checks
}

func (in *inspection) checkOwnRegistry(context.Context) []Check {
	if !errors.Is(in.s.noRegistry, errOwnRegistry) {
		return nil
	}
	return []Check{newCheck("topic", schemasTopic, "present", "present", Differs, "the source's schemas are not mirrored, because "+
		errOwnRegistry.Error()+"; if it has all that clients need, pass --waive topic:"+schemasTopic)}
}

// checkHiddenRegistry returns a row if the default selection leaves schemasTopic out because the principal may not read it.
// Clusters often reserve the topic for their registry, which moves after a planned cutover.
func (in *inspection) checkHiddenRegistry(ctx context.Context) []Check {
	if len(in.selection) > 0 {
		return nil
	}
	named, err := in.source.metadata(ctx, schemasTopic) // the snapshot's listing omits it if it is hidden
	refusal := cmp.Or(in.s.noRegistry, cmp.Or(named.topics[schemasTopic], &side{}).err)
	if !denied(refusal) {
		return unlessDenied("access", "mirror/*", err)
	}
	return []Check{newCheck("access", "mirror/source/topic/"+schemasTopic, "denied", "", Differs,
		"a schema registry, if the source has one, is not mirrored: "+refusal.Error())}
}

// checkFormerTopics looks up the topics that the new primary has mirrored from the former one.
func (in *inspection) checkFormerTopics(ctx context.Context) []Check {
	return in.target.checkRecordedTopics(ctx, in.theirs.state, []string{in.s.targetCluster}, in.selection)
}

func (in *inspection) checkFormerPatterns(ctx context.Context) (checks []Check) {
	patterns, err := in.target.hiddenTopics(ctx, in.selection)
	for _, pattern := range patterns {
		checks = append(checks, in.hiddenOnTarget("topic/"+pattern, "topic "+pattern, "topics that it cannot see stay open"))
	}
	return append(checks, unlessDenied("access", "mirror/*", err)...)
}

func (in *inspection) checkTargetACLs(ctx context.Context) []Check {
	err := retry(ctx, in.target.Timeout, func() error {
		_, err := in.target.describeACLs(ctx, probeName)
		return err
	})
	switch {
	case err == nil || errors.Is(err, kerr.SecurityDisabled):
		return nil
	case denied(err):
		return []Check{in.hiddenOnTarget("cluster", "the cluster", "an ACL may hide a topic, a group or an open transaction")}
	}
	return []Check{unknown("access", "mirror/*", err)}
}

// hiddenOnTarget is lacksDescribe for a reversal, which shows no table, and whose target is the source of a switch.
func (in *inspection) hiddenOnTarget(name, what, consequence string) Check {
	c := lacksDescribe(in.target.Name, name, what, consequence)
	c.Detail += "; --waive 'access:" + c.Name + "' accepts that"
	return c
}

// listAllGroups is listGroups for a reversal or a rebuild, which must not miss a group.
func (c *Cluster) listAllGroups(ctx context.Context) (map[string]groups.Listed, error) {
	if err := c.checkSeesAllGroups(ctx); err != nil {
		return nil, err
	}
	if err := c.checkGroupCoordinators(ctx); err != nil {
		return nil, err
	}
	return c.listGroups(ctx)
}

func (in *inspection) checkOfflineGroups(ctx context.Context) []Check {
	return unlessDenied("group", "*/coordinators", in.source.checkGroupCoordinators(ctx))
}

func (c *Cluster) checkGroupCoordinators(ctx context.Context) error {
	return c.checkCoordinators(ctx, "__consumer_offsets", kadm.NewClient(c.Client).FindGroupCoordinators)
}

// coordinatorProbes is up to how many partitions of a hidden topic checkCoordinators covers. Kafka's default is 50.
const coordinatorProbes = 200

// checkCoordinators returns an error if a partition of the coordinators' topic has no leader. No broker then lists its groups
// or transactional IDs, and none reports an error.
func (c *Cluster) checkCoordinators(ctx context.Context, topic string,
	find func(context.Context, ...string) kadm.FindCoordinatorResponses) error {
	m, err := c.metadata(ctx, topic)
	t := m.topics[topic]
	if err != nil || t == nil {
		return err
	}
	for _, l := range t.logs {
		err = cmp.Or(err, l.err)
	}
	if denied(t.err) {
		// These keys have consecutive Java hash codes, so they map to all partitions.
		keys := make([]string, coordinatorProbes)
		for i := range keys {
			keys[i] = fmt.Sprintf("%s%c%c", probeName, 'A'+i/31, 'A'+i%31)
		}
		ctx, cancel := context.WithTimeout(ctx, c.Timeout)
		defer cancel()
		for _, found := range find(ctx, keys...) {
			if !permanent(found.Err) {
				err = cmp.Or(err, c.wrap(found.Err, "find the leaders of "+topic, ""))
			}
		}
	}
	if err != nil {
		return fmt.Errorf("a coordinator is offline, so the listings may be incomplete: %w", err)
	}
	return nil
}

// hiddenTopics returns the patterns of topics that a selection's patterns may match and that the principal may not
// describe. The error is an authorization failure if the principal may not list the ACLs that could hide more.
func (c *Cluster) hiddenTopics(ctx context.Context, s selection) (hidden []string, failure error) {
	for _, prefix := range s.prefixes() {
		patterns, err := client.HiddenTopicsWithPrefix(ctx, c, prefix)
		if !client.Unsupported(err) && (failure == nil || err != nil && denied(failure)) {
			failure = err
		}
		for _, pattern := range patterns {
			name, prefixed := strings.CutSuffix(pattern, "*")
			if s.includes(name) || prefixed && len(s) > 0 && !clusterOwn(name) {
				hidden = append(hidden, pattern)
			}
		}
	}
	slices.Sort(hidden)
	return slices.Compact(hidden), c.wrap(failure, "check for hidden topics", "DESCRIBE on the cluster")
}

// hiddenTransactionalIDs is hiddenTopics for the transactional IDs of applications. Kafka before 3.0 has no listing to filter.
func (c *Cluster) hiddenTransactionalIDs(ctx context.Context) (hidden []string, err error) {
	// The probe can make a standalone broker create __transaction_state, so a cluster without an authorizer gets none.
	if _, err := c.describeACLs(ctx, probeName); errors.Is(err, kerr.SecurityDisabled) {
		return nil, nil
	}
	m, err := c.metadata(ctx, probeName)
	if err != nil {
		return nil, err
	}
	err = kafka.ErrOmitted
	for _, id := range m.brokers {
		hidden, err = client.HiddenTransactionalIDs(ctx, c.broker(id))
		if err == nil || permanent(err) {
			break
		}
	}
	if client.Unsupported(err) {
		return nil, nil
	}
	hidden = slices.DeleteFunc(hidden, func(pattern string) bool { return pattern == mirrorID })
	return hidden, c.wrap(err, "check for hidden transactional IDs", "DESCRIBE on the cluster")
}

// checkRecordedTopics returns a row for each selected topic that the principal may not describe, among those that a state
// records as mirrored from one of the sources, or from any if there is none. In a listing, such a topic looks deleted.
func (c *Cluster) checkRecordedTopics(ctx context.Context, s *state, sources []string, selected selection) (checks []Check) {
	var names []string
	for key, r := range s.topics {
		if key == topicKey(key.Name) && (len(sources) == 0 || slices.Contains(sources, r.SourceCluster)) &&
			selected.admits(key.Name) {
			names = append(names, key.Name)
		}
	}
	slices.Sort(names)
	for some := range slices.Chunk(names, readBatch) {
		m, err := c.metadata(ctx, some...)
		if err != nil {
			return append(checks, unknown("topic", "*", err))
		}
		for _, name := range some {
			if t := m.topics[name]; t != nil && denied(t.err) {
				checks = append(checks, unknown("topic", name, t.err))
			}
		}
	}
	return checks
}
