// Package preflight refuses a plan whose records do not fit their topics, before any flow sends.
package preflight

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/internal/shape"
	"github.com/streambus/streambus/internal/text"
	"github.com/streambus/streambus/loadscript/internal/cluster/kclient"
	"github.com/streambus/streambus/loadscript/internal/cluster/setup"
	"github.com/streambus/streambus/loadscript/internal/flow"
	"github.com/streambus/streambus/loadscript/internal/flow/produce"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/records/capture"
	"github.com/streambus/streambus/loadscript/internal/records/topiccheck"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// Check compares the flows of a plan with their topics, before any of them sends.
type Check struct {
	opts      Options
	clusterID string
	// profiles describes the records that other producers have written to each topic.
	profiles map[string]*topiccheck.Profile
	Existing map[string]setup.Existing
	// Warnings holds what could not be checked, for the verdict of each scenario.
	Warnings  map[*plan.Scenario][]report.Warning
	Malformed map[*plan.Scenario]MalformedFlows
}

// Options holds the options of a run that concern the check. They are documented in package runner.
type Options struct {
	Dedicated, AllowCapturedTopic, SkipTopicCheck bool
	HasSubject                                    func(subject string) (bool, error)
	Layout                                        func(subject string) (shape.Layout, error)
	Decode                                        flow.Decode
	Note                                          func(format string, a ...any)
}

// New returns the check for a run on the cluster with the given ID.
func New(opts Options, clusterID string) *Check {
	return &Check{opts: opts, clusterID: clusterID, profiles: map[string]*topiccheck.Profile{}}
}

// MalformedFlows holds evaluate.Producer.Malformed by the index of the produce flow.
type MalformedFlows map[int]map[string]string

func (c *Check) warn(s *plan.Scenario, check, why string) {
	w := report.Warning{Kind: report.NotChecked, Check: check, Text: "the " + check + " were not checked: " + why}
	if !slices.Contains(c.Warnings[s], w) {
		c.Warnings[s] = append(c.Warnings[s], w)
		c.opts.Note("warning: %s", w.Text)
	}
}

// isSource reports whether the replay is known to run on the captured cluster, where its schema IDs keep their meaning.
func (c *Check) isSource(r *plan.Replay) bool {
	return r.ClusterID != "" && r.ClusterID == c.clusterID
}

// Observe adds a record that no run wrote.
func (c *Check) Observe(r *kgo.Record) {
	sample := capture.Record{Partition: r.Partition, Key: r.Key, Value: r.Value}
	for _, h := range r.Headers {
		sample.Headers = append(sample.Headers, capture.Header{Name: []byte(h.Key), Value: h.Value})
	}
	if c.profiles[r.Topic] == nil {
		c.profiles[r.Topic] = &topiccheck.Profile{}
	}
	c.profiles[r.Topic].Add(&sample)
}

// writer is a flow that writes to a topic: a produce flow, or a processing flow that passes its records on.
type writer struct {
	topic string
	// source is the index of the produce flow.
	source int
	// value replaces the values of the source, unless it is nil.
	value *plan.Value
}

func writers(s *plan.Scenario) (list []writer) {
	for i := range s.Produce {
		list = append(list, writer{topic: s.Produce[i].Topic.Name, source: i})
	}
	for _, f := range s.Processes() {
		for _, w := range list {
			if w.topic == f.Topic.Name {
				list = append(list, writer{f.Process.To.Name, w.source, cmp.Or(f.Process.Value, w.value)})
			}
		}
	}
	return list
}

// Run returns why the plan must not run, or nil. It follows the calls of Observe.
func (c *Check) Run(p *plan.Plan) error {
	c.Warnings, c.Malformed = map[*plan.Scenario][]report.Warning{}, map[*plan.Scenario]MalformedFlows{}
	for i := range p.Scenarios {
		s := &p.Scenarios[i]
		c.Malformed[s] = MalformedFlows{}
		if err := c.checkConditions(s); err != nil {
			return err
		}
		var topics []string
		byTopic := map[string][]writer{}
		for _, w := range writers(s) {
			if err := c.checkSchemaIDs(s.Produce[w.source].Replay); err != nil {
				return fmt.Errorf("%w: nothing was sent, because %w", setup.ErrMismatch, err)
			}
			if byTopic[w.topic] == nil {
				topics = append(topics, w.topic)
			}
			byTopic[w.topic] = append(byTopic[w.topic], w)
		}
		for _, topic := range topics {
			if err := c.checkTopic(s, byTopic[topic]); err != nil {
				return fmt.Errorf("%w: nothing was sent, because of topic %s: %w; --skip-topic-check sends the records anyway",
					setup.ErrMismatch, topic, err)
			}
		}
	}
	return nil
}

// checkSchemaIDs refuses a replay, which can be nil, that depends on IDs whose meaning is known only on the captured cluster.
func (c *Check) checkSchemaIDs(r *plan.Replay) error {
	switch {
	case r == nil || c.isSource(r):
		return nil
	case r.SchemaDependent != "":
		return fmt.Errorf("the capture has no schemas of topic %s, and if its IDs mean others in this registry, the originals of %q "+
			"remain: capture with the --schema-registry of its cluster, or pass --trust-schema-ids if this registry has the same IDs",
			r.Topic, r.SchemaDependent)
	case c.opts.Dedicated && c.opts.Decode == nil: // No registry gives the IDs another meaning.
		return nil
	}
	return r.Doubt
}

// maxMalformed is the fraction of a topic's records that a script may send in another format, to test the consumers.
const maxMalformed = 0.05

// checkTopic judges the writers of one topic together. No writer may misplace keys. A few records may be in another
// format, but only from flows that the script has made small: any other flow has more likely lost its encoder by mistake.
func (c *Check) checkTopic(s *plan.Scenario, list []writer) error {
	var total, malformed float64
	var reason error
	deliberate := true
	for _, w := range list {
		share := s.ShareOf(w.source)
		total += share
		switch err := c.check(s, w); {
		case errors.As(err, new(formatError)):
			malformed, reason = malformed+share, cmp.Or(reason, err)
			deliberate = deliberate && s.Produce[w.source].HasExplicitShare()
			if c.Malformed[s][w.source] == nil {
				c.Malformed[s][w.source] = map[string]string{}
			}
			c.Malformed[s][w.source][w.topic] = err.Error()
		case err != nil && !c.opts.SkipTopicCheck:
			return err
		}
	}
	switch {
	case reason == nil || c.opts.SkipTopicCheck:
		return nil
	case malformed == total:
		return reason
	case !deliberate || malformed > (maxMalformed+1e-9)*total:
		return fmt.Errorf("%s of the records would be malformed, which only a produce(…) or replay(…) with an explicit weight or rate "+
			"may send, up to %s in all: %w", plan.FormatPercent(malformed/total), plan.FormatPercent(maxMalformed), reason)
	}
	c.opts.Note("%s of the records do not fit topic %s, and are sent as a test of malformed records; %v",
		plan.FormatPercent(malformed/total), list[0].topic, reason)
	return nil
}

// formatError says that a topic's consumers cannot read a writer's records.
type formatError struct{ error }

// check returns why a writer does not fit its topic. With SkipTopicCheck it looks only for a formatError, in whatever could
// be read, so that the verdict can count the malformed records.
func (c *Check) check(s *plan.Scenario, w writer) error {
	flow, held := &s.Produce[w.source], c.profiles[w.topic]
	existing, exists := c.Existing[w.topic]
	switch {
	case c.opts.SkipTopicCheck:
	case kclient.IsDenied(existing.Unread):
		c.warn(s, "format and key placement of topic "+w.topic, "that needs the Read ACL")
	case existing.Unread != nil:
		return fmt.Errorf("its records could not be read within --prepare-limit (%w)", existing.Unread)
	}
	if held == nil && flow.Replay == nil && (!exists || c.opts.HasSubject == nil) {
		return nil
	}
	held = cmp.Or(held, &topiccheck.Profile{})
	partitions := cmp.Or(c.Existing[flow.Topic.Name].Partitions, int32(flow.Topic.Partitions), existing.Partitions, 1)
	samples, err := produce.Sample(s, w.source, w.value, partitions)
	if err != nil {
		return err
	}
	sent := &topiccheck.Profile{}
	for i := range samples {
		sent.Add(&samples[i])
	}
	if r := flow.Replay; r != nil && !c.opts.SkipTopicCheck {
		if err := c.checkReplay(flow, sent, held, partitions); err != nil {
			return err
		}
		if r.KeptIDs != "" && !c.isSource(r) && !c.opts.Dedicated {
			c.warn(s, "schema IDs of topic "+r.Topic, r.KeptIDs)
		}
	}
	if !exists {
		return nil
	}
	byKey := flow.UsesHash() && partitions == existing.Partitions
	if err := topiccheck.CheckPlacement(sent, held, max(existing.Partitions, 1), byKey); err != nil && !c.opts.SkipTopicCheck {
		return err
	}
	if err := topiccheck.CheckFormat(sent, held); err != nil {
		return formatError{err}
	}
	return c.checkRegistry(w.topic, samples, sent, held)
}

// checkReplay refuses captured partitions and schema IDs that mean something else in the destination.
func (c *Check) checkReplay(flow *plan.Produce, sent, held *topiccheck.Profile, partitions int32) error {
	r := flow.Replay
	// kcat's output may lack the last partitions of its topic. Its keys then show that the destination has as many.
	fits := flow.Pinned || r.ByKey || int(partitions) == r.Partitions || (r.AtLeast && int(partitions) > r.Partitions && sent.Hashed(partitions))
	untranslated := c.opts.Decode == nil && !c.opts.Dedicated && r.ClusterID != c.clusterID
	switch {
	case !fits:
		return fmt.Errorf(`it has %s, but the captured topic %s had %d: use a topic with as many, or replay(…, partitioner = "key")`,
			text.Plural(int(partitions), "partition"), r.Topic, r.Partitions)
	case untranslated && (r.HasSchemas || topiccheck.DisjointIDs(sent, held)):
		return errors.New("the captured schema IDs may mean other schemas on this cluster: name its registry with --schema-registry")
	}
	return nil
}

// checkRegistry refuses records that the registry cannot decode, if the topic's records or its subjects show that its
// consumers use the registry.
func (c *Check) checkRegistry(topic string, samples []capture.Record, sent, held *topiccheck.Profile) error {
	for part := range capture.Parts {
		if _, sends := sent.Format(part); !sends || c.opts.HasSubject == nil {
			continue
		}
		format, known := held.Format(part)
		subject, expected := part.Subject(topic), format == topiccheck.Registered
		if sentFormat, _ := sent.Format(part); !known && sentFormat != topiccheck.Registered {
			registered, err := c.opts.HasSubject(subject)
			if err != nil {
				return fmt.Errorf("subject %s: %w", subject, err)
			}
			if registered {
				return formatError{fmt.Errorf("it has the subject %s, but the flow sends %s: use gen.schema(subject = %[1]q)", subject, sentFormat)}
			}
		} else if expected && sentFormat == topiccheck.Registered && !c.decodesAny(subject, part, samples) {
			return formatError{fmt.Errorf("the registry's schemas do not decode the flow's %ss, whose IDs may be those of another registry", part)}
		}
	}
	return nil
}

func (c *Check) decodesAny(subject string, part capture.Part, samples []capture.Record) bool {
	for _, r := range samples {
		if _, err := c.opts.Decode(subject, *r.Data(part), r.SchemaHeader(part)); err == nil {
			return true
		}
	}
	return false
}

// MaskingWarnings returns what the checks of masking found in the captures of a scenario.
func MaskingWarnings(s *plan.Scenario) (list []report.Warning) {
	for i := range s.Produce {
		if r := s.Produce[i].Replay; r != nil {
			for _, text := range r.Warnings {
				list = append(list, report.Warning{Kind: report.NotChecked, Check: "masking", Text: text})
			}
		}
	}
	return list
}

// CheckReplayTargets refuses a replay into a captured topic, unless the cluster is known to be another one.
func (c *Check) CheckReplayTargets(p *plan.Plan) error {
	if c.opts.AllowCapturedTopic || c.opts.Dedicated {
		return nil
	}
	for i := range p.Scenarios {
		for _, flow := range p.Scenarios[i].Produce {
			r, origin := flow.Replay, "of this cluster"
			switch {
			case r == nil || !r.IntoCaptured:
				continue
			case r.ClusterID == "" || c.clusterID == "":
				origin = "of a cluster that may be this one"
			case r.ClusterID != c.clusterID:
				continue
			}
			return fmt.Errorf("%w: %s was captured from topic %s %s, whose consumers would process the records again: "+
				"name another topic with replay(…, to = …), or pass --allow-captured-topic", setup.ErrMismatch, flow.Value.Path, flow.Topic.Name, origin)
		}
	}
	return nil
}
