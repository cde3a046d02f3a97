package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/streambus/streambus/broker/admin/internal/kafka"
	"github.com/streambus/streambus/internal/client"
	"github.com/twmb/franz-go/pkg/kerr"
)

// Brokers silently omit from a listing what the principal may not describe. This file detects that for Metadata and
// ListTransactions, and checkSeesAllGroups does for ListGroups. OffsetFetch, DescribeShareGroupOffsets and
// DescribeTransactions omit only the topics that Metadata omits too.

// checkVisibility returns a row with a result for each permission whose lack can make a listing incomplete, and the first
// other error. The target's topics and groups need no row: the mirror names them in its requests, which then fail.
func (m *mirror) checkVisibility(ctx context.Context, s *snapshot, result string) (checks []Check, failure error) {
	failed := func(err error) {
		if !denied(err) { // a refusal to list the ACLs has one row: below, or checkInstallation's for the target
			failure = cmp.Or(failure, err)
		}
	}
	if _, err := m.source.describeACLs(ctx, probeName); denied(err) {
		checks = append(checks, lacksDescribe(result, "source", "cluster", "the cluster",
			"it cannot tell whether an ACL hides topics, groups or transactional IDs from it"))
	} else if !permanent(err) {
		failed(err)
	}
	omitted, err := m.checkOmissions(ctx, s, result)
	checks, failure = append(checks, omitted...), cmp.Or(failure, err)
	transactions := func(side string, c *Cluster) {
		ids, err := c.hiddenTransactionalIDs(ctx)
		failed(err)
		for _, pattern := range ids {
			checks = append(checks, lacksDescribe(result, side, "transactional-id/"+pattern, "transactional ID "+pattern,
				"it cannot tell whether a transactional producer has the same producer ID on both clusters"))
		}
	}
	transactions("source", m.source)
	transactions("target", m.target)
	return checks, failure
}

func lacksDescribe(result, side, name, what, consequence string) Check {
	c := Check{"access", "mirror/" + side + "/" + name, "", "denied", result,
		fmt.Sprintf("the mirror's principal lacks DESCRIBE on %s on the %s, so %s", what, side, consequence)}
	if side == "source" {
		c.Source, c.Target = c.Target, c.Source
	}
	return c
}

// checkOmissions returns a row for the registry and each pattern of topics that the mirror leaves out although they are
// selected. A principal may be granted only the topics that it is to copy, so result applies to the others.
func (m *mirror) checkOmissions(ctx context.Context, s *snapshot, result string) (checks []Check, failure error) {
	patterns, err := m.source.hiddenTopics(ctx, m.selection)
	if !denied(err) { // checkVisibility has the row
		failure = err
	}
	// Such a principal sees some topics of a hidden pattern. A DENY hides them all.
	resultOf := func(pattern string) string {
		prefix, prefixed := strings.CutSuffix(pattern, "*")
		visible := func(t *topic) bool { return t.source != nil && strings.HasPrefix(t.name, prefix) }
		if prefixed && slices.ContainsFunc(s.topics, visible) {
			return result
		}
		return Differs
	}
	for _, pattern := range patterns {
		checks = append(checks, lacksDescribe(resultOf(pattern), "source", "topic/"+pattern, "topic "+pattern,
			"topics that it cannot see are neither mirrored nor compared; grant it, narrow --topic, or waive this check"))
	}
	if len(m.selection) > 0 {
		return checks, failure
	}
	registry, err := m.checkRegistry(ctx, s, result)
	return append(checks, registry...), cmp.Or(failure, err)
}

// checkRegistry returns a row if the default selection leaves schemasTopic out, because the target has its own or because
// the principal may not read it. result applies to the latter, because clusters often reserve the topic for their registry.
func (m *mirror) checkRegistry(ctx context.Context, s *snapshot, result string) ([]Check, error) {
	switch {
	case m.cutover && !m.Force || len(s.with(actionNone)) == len(s.topics): // the registry moves after a planned cutover
		result = Note
	case errors.Is(s.noRegistry, errOwnRegistry):
		return []Check{{"topic", schemasTopic, "present", "present", Differs, "the source's schemas are not mirrored, because " +
			errOwnRegistry.Error() + "; if it has all that clients need, pass --waive topic:" + schemasTopic}}, nil
	}
	named, err := m.source.metadata(ctx, schemasTopic) // the snapshot's listing omits it if it is hidden
	refusal := cmp.Or(s.noRegistry, cmp.Or(named.topics[schemasTopic], &side{}).err)
	if !denied(refusal) {
		return nil, err
	}
	return []Check{{"access", "mirror/source/topic/" + schemasTopic, "denied", "", result,
		"a schema registry, if the source has one, is not mirrored: " + refusal.Error()}}, nil
}

// listTargetGroups returns the target's groups to a reversal or a rebuild. It refuses a principal that may
// not list the ACLs, because a DENY could then hide a topic, a group or an open transaction unnoticed.
func (m *mirror) listTargetGroups(ctx context.Context) (map[string]listedGroup, error) {
	_, err := m.target.describeACLs(ctx, probeName)
	if denied(err) {
		err = m.unlessWaived("access", "mirror/target/cluster",
			fmt.Errorf("%w; without it, an ACL may hide a topic, a group or an open transaction", err))
		if err == nil {
			err = m.target.checkDescribesAnyGroup(ctx)
		}
	}
	if err != nil && !errors.Is(err, kerr.SecurityDisabled) {
		return nil, err
	}
	return m.target.listGroups(ctx)
}

// hiddenTopics returns the patterns of topics that a selection's patterns may match and that the principal may not
// describe. The error is an authorization failure if the principal may not list the ACLs that could hide more.
func (c *Cluster) hiddenTopics(ctx context.Context, s selection) (hidden []string, failure error) {
	for _, prefix := range s.prefixes() {
		patterns, err := client.HiddenTopicsWithPrefix(ctx, c, prefix)
		if !kafka.Unsupported(err) && (failure == nil || err != nil && denied(failure)) {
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
	if kafka.Unsupported(err) {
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
			(len(selected) == 0 || selected.includes(key.Name)) {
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
