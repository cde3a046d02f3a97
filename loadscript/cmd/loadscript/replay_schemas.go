package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/records/capture"
	"github.com/streambus/streambus/loadscript/internal/records/datafile"
	"github.com/streambus/streambus/loadscript/internal/records/schema"
)

// open returns the capture of a flow, after it has given the flow the schemas that the registry and the flags add or remove.
func (c *replayCheck) open(ctx context.Context, flow *plan.Produce) (datafile.Source, error) {
	source, err := datafile.Decode(flow.Value.File.Source[0])
	if err != nil {
		return source, err
	}
	m, replay := &source.Selection.Metadata, flow.Replay
	if err := m.Declare(replay.Topic, c.declared); err != nil {
		return source, err
	}
	isJudged := m.Parts[capture.Key].Judged && m.Parts[capture.Value].Judged
	if m.Registry && !isJudged {
		if err := c.catalog(ctx, flow, source, schema.Recatalog(replay.Topic, *m)); err != nil {
			return source, err
		}
	}
	replay.HasSchemas, replay.KeptIDs = len(m.Schemas) > 0, keptIDs(flow, source.Selection)
	if !m.Registry && c.registry != nil {
		if err := c.assumeSchemas(ctx, flow, source); err != nil {
			return source, err
		}
	}

	c.doubts = append(c.doubts, replayDoubts(flow, m)...)
	for _, p := range schema.ReplayedParts(flow) {
		if m.Parts[p].Unchecked {
			c.unchecked = append(c.unchecked, replay)
		}
		if warning := m.Contradiction(replay.Topic, p); warning != "" {
			c.notes, replay.Notes = append(c.notes, plan.Problem{Pos: flow.Pos, Message: warning, Warning: true}), append(replay.Notes, warning)
		}
	}
	flow.Value.File = &plan.File{Records: flow.Value.File.Records, Source: [][]byte{source.Encode()}}
	return source, nil
}

// reportDoubts asks one question about all replays: in a note, and where the run must refuse a replay on another cluster.
func (c *replayCheck) reportDoubts(p *plan.Plan) {
	question := capture.AskFormats(c.doubts...)
	if question == nil {
		return
	}
	// With a registry, the run finds out whether the answer matters.
	if c.registry == nil {
		c.notes = append(c.notes, plan.Problem{Pos: replayFlows(p)[0].Pos, Message: "for a replay to another registry, " + question.Error()})
	}
	for _, replay := range c.unchecked {
		replay.Doubt = question
	}
}

// replayDoubts returns the doubts about the parts that a flow sends.
func replayDoubts(flow *plan.Produce, m *capture.Metadata) []capture.Doubt {
	return m.Doubts(flow.Replay.Topic, schema.ReplayedParts(flow)...)
}

// keptIDs returns plan.Replay.KeptIDs.
func keptIDs(flow *plan.Produce, captured *capture.Selection) string {
	var kept []string
	var doubts []capture.Doubt
	for _, p := range schema.ReplayedParts(flow) {
		ids, part := captured.IDs[p], captured.Metadata.Parts[p]
		// Masking has asked for the format of the keys, and the pseudonym of a small integer can begin like a schema ID.
		isMasked := p == capture.Key && flow.Replay.MaskedKeys
		areIntegers := part.Format == capture.Binary || isMasked || (captured.Metadata.Registry && part.Unresolved == "")
		switch {
		case captured.Metadata.HasSchema(p):
		case ids.Likely:
			kept = append(kept, p.String()+"s")
		case ids.Possible && !areIntegers:
			kept, doubts = append(kept, p.String()+"s"), append(doubts, capture.Doubt{Topic: flow.Replay.Topic, Part: p})
		}
	}
	if len(kept) == 0 {
		return ""
	}

	warning := fmt.Sprintf("the capture has no schemas of the %s, and their IDs may mean others on this cluster", strings.Join(kept, " or "))
	if len(doubts) > 0 {
		warning += "; for integers, pass " + strings.Join(capture.Flags(doubts, capture.Binary), " ")
	}
	return warning
}

// catalog adds the records of a flow to a catalog, whose metadata then replaces that of the source.
func (c *replayCheck) catalog(ctx context.Context, flow *plan.Produce, source datafile.Source, catalog *schema.Catalog) error {
	err := c.each(ctx, flow, source, func(r *capture.Record) error {
		if flow.Key.Kind != "captured" && !flow.Replay.MaskedKeys {
			r.Key = nil
		}
		catalog.Add(ctx, r)
		return catalog.Err()
	})
	source.Selection.Metadata = catalog.Metadata()
	return err
}

// assumeSchemas gives a capture without schemas those that its IDs have in the run's registry, as far as they fit.
func (c *replayCheck) assumeSchemas(ctx context.Context, flow *plan.Produce, source datafile.Source) error {
	m := &source.Selection.Metadata
	catalog := c.registry.Catalog(flow.Replay.Topic, *m)
	switch err := c.catalog(ctx, flow, source, catalog); {
	case catalog.Err() != nil:
		return usagef("--schema-registry: %v", catalog.Err())
	case err != nil:
		return err
	}

	// The replay keeps the IDs in any case, so integers that begin like unknown or other topics' IDs are no reason to stop.
	for p := range capture.Parts {
		m.Parts[p].Unchecked = m.Parts[p].Unchecked && !catalog.HasIntegers(p)
	}
	m.Schemas = slices.DeleteFunc(m.Schemas, func(s capture.Schema) bool {
		foreign, byChance := schema.Foreign(&s, flow), !s.Proven && catalog.HasIntegers(s.Part)
		if foreign && !byChance {
			m.Parts[s.Part].Unresolved = fmt.Sprintf("the registry's %s belongs to another topic", &s)
		}
		return foreign
	})
	if len(m.Schemas) > 0 {
		c.note(flow, fmt.Sprintf("the capture has no schemas of topic %s, so its IDs are taken to be those of --schema-registry", flow.Replay.Topic))
	}
	return nil
}

// resolveSchemas gives the plan's generated and captured records the schema IDs of the run's registry.
func (o *runOptions) resolveSchemas(ctx context.Context, p *plan.Plan) error {
	if o.Registry == nil {
		if o.RegisterSchemas {
			return errors.New("it is missing, and --register-schemas needs it")
		}
		return nil
	}
	if err := o.translate(ctx, p); err != nil {
		return fmt.Errorf("nothing was sent: %w", err)
	}
	return o.Registry.Register(ctx, p)
}

// translate checks all replays before it translates any, so that its refusals name all doubts and precede any registration.
func (o *runOptions) translate(ctx context.Context, p *plan.Plan) error {
	type replay struct {
		flow     *plan.Produce
		metadata *capture.Metadata
	}
	var translated []replay
	var doubts []capture.Doubt
	for _, flow := range replayFlows(p) {
		source, err := datafile.Decode(flow.Value.File.Source[0])
		if err != nil {
			return err
		}
		if err := o.checkResolved(flow, source.Selection); err != nil {
			return err
		}
		m := &source.Selection.Metadata
		if m.Registry || o.RegisterSchemas {
			translated, doubts = append(translated, replay{flow, m}), append(doubts, replayDoubts(flow, m)...)
		}
	}
	for _, r := range translated {
		changes, err := o.Registry.ChangesDoubtful(ctx, r.flow, r.metadata, o.RegisterSchemas)
		if err != nil {
			return err
		}
		if changes {
			return capture.AskFormats(doubts...)
		}
	}

	for _, r := range translated {
		if err := o.Registry.Translate(ctx, r.flow, r.metadata, o.RegisterSchemas); err != nil {
			return err
		}
	}
	return nil
}

// checkResolved fails if a flow would send schema IDs that its capture lacks.
func (o *runOptions) checkResolved(flow *plan.Produce, captured *capture.Selection) error {
	m := &captured.Metadata
	for _, p := range schema.ReplayedParts(flow) {
		if m.Parts[p].Unresolved == "" || o.SkipTopicCheck {
			continue
		}
		asIntegers := ""
		if captured.IDs[p].Possible && m.Parts[p].Format == "" {
			flag := capture.Declaration{Topic: flow.Replay.Topic, Part: p, Format: capture.Binary}.Flag()
			asIntegers = fmt.Sprintf(" pass %s if the %ss consist of integers;", flag, p)
		}
		return fmt.Errorf("%s lacks schemas of topic %s, because %s: capture with the --schema-registry that has them;%s or pass "+
			"--skip-topic-check to send unknown IDs unchanged", flow.Value.Path, flow.Replay.Topic, m.Parts[p].Unresolved, asIntegers)
	}
	return nil
}
