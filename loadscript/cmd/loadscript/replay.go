package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"github.com/spf13/pflag"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/records/capture"
	"github.com/streambus/streambus/loadscript/internal/records/datafile"
	"github.com/streambus/streambus/loadscript/internal/records/gen"
	"github.com/streambus/streambus/loadscript/internal/records/mask"
	"github.com/streambus/streambus/loadscript/internal/records/schema"
)

// maskFlags are the flags that captures and replays share, for masking and for the format of the records.
type maskFlags struct {
	secretFile  string
	skip        bool
	allowCopies []string
	readAs      []string
	secret      []byte
}

func (f *maskFlags) add(flags *pflag.FlagSet) {
	flags.StringVar(&f.secretFile, "mask-secret-file", "",
		"`file` with the secret from which masked values are derived (default: a random secret that is not stored)")
	flags.BoolVar(&f.skip, "skip-unmaskable", false, "omit the captured records that cannot be masked, instead of refusing them all")
	flags.StringArrayVar(&f.allowCopies, "allow-copies", nil,
		"accept masked values at this unmasked `path`, or anywhere if it is the masked path; can be repeated")
	flags.StringArrayVar(&f.readAs, "read-as", nil,
		"`format` of doubtful data: TOPIC:key=binary for integers, or TOPIC:key=schema")
}

// readSecret reads the file once, because it may be a pipe.
func (f *maskFlags) readSecret() error {
	const least, most = 16, 4096
	if f.secretFile == "" || f.secret != nil {
		return nil
	}
	file, err := os.Open(f.secretFile)
	if err != nil {
		// The error omits the path, in case that is the secret itself.
		return usagef("--mask-secret-file: %v", errors.Unwrap(err))
	}
	defer file.Close()
	data, err := io.ReadAll(io.LimitReader(file, most+1))
	if err != nil || len(data) > most || len(bytes.TrimSpace(data)) < least {
		return usagef("--mask-secret-file: want a file of %d to %d bytes, such as the output of `openssl rand -hex 32`", least, most)
	}
	f.secret = bytes.TrimSpace(data)
	return nil
}

// replayCheck reads the captures of a plan before the run. The script's sandbox has neither the time for that, nor the
// registry or the secret.
type replayCheck struct {
	flags    *maskFlags
	trustIDs bool
	declared []capture.Declaration
	registry *schema.Registry
	progress io.Writer
	notes    []plan.Problem
	// surveys holds those of all replays.
	surveys []*mask.Audit
	// doubts holds those of all replays, and unchecked the replays with a part that is capture.PartMetadata.Unchecked.
	doubts    []capture.Doubt
	unchecked []*plan.Replay
}

func (c *replayCheck) run(ctx context.Context, p *plan.Plan) (err error) {
	if c.declared, err = capture.ParseDeclarations(c.flags.readAs, replayedTopics(p)); err != nil {
		return usagef("%v", err)
	}
	if err := c.flags.readSecret(); err != nil {
		return err
	}
	replaces := false
	for i := range p.Scenarios {
		s := &p.Scenarios[i]
		// calls holds the flows of each replay(…), which are adjacent.
		var calls [][]*plan.Produce
		for j := range s.Produce {
			flow := &s.Produce[j]
			if flow.Replay == nil {
				continue
			}
			if flow.Replay.Index == 0 {
				calls = append(calls, nil)
			}
			calls[len(calls)-1] = append(calls[len(calls)-1], flow)
			replaces = replaces || flow.Masks() || flow.Key.Value != nil
		}
		for _, flows := range calls {
			if err := c.check(ctx, s, flows); errors.As(err, new(*exit)) {
				return err
			} else if err != nil {
				return diagnostics([]plan.Problem{{Pos: flows[0].Pos, Message: "replay: " + err.Error()}})
			}
		}
	}
	c.reportDoubts(p)

	if !replaces && (c.flags.secret != nil || c.flags.skip) {
		return usagef(`--mask-secret-file and --skip-unmaskable mask nothing by themselves: write replay(…, mask = ["value.email"])`)
	}
	if err := mask.CheckAllowCopies(c.flags.allowCopies, c.surveys...); err != nil {
		return usagef("%v", err)
	}
	return nil
}

func replayFlows(p *plan.Plan) (flows []*plan.Produce) {
	for _, s := range p.Scenarios {
		for i := range s.Produce {
			if s.Produce[i].Replay != nil {
				flows = append(flows, &s.Produce[i])
			}
		}
	}
	return flows
}

func replayedTopics(p *plan.Plan) (topics []string) {
	for _, flow := range replayFlows(p) {
		topics = append(topics, flow.Replay.Topic)
	}
	return topics
}

// check verifies that every record of a replay(…) can be masked, and that every path matches in one of its topics.
func (c *replayCheck) check(ctx context.Context, s *plan.Scenario, flows []*plan.Produce) error {
	var masked []*plan.Produce
	sources := map[*plan.Produce]datafile.Source{}
	for _, flow := range flows {
		flow.Replay.Secret, flow.Replay.SkipUnmaskable, flow.Replay.AllowCopies = c.flags.secret, c.flags.skip, c.flags.allowCopies
		source, err := c.open(ctx, flow)
		if err != nil {
			return err
		}
		sources[flow] = source
		if flow.Masks() {
			masked = append(masked, flow)
		}
	}
	if len(masked) == 0 {
		return nil
	}
	rules, err := gen.MaskRules(masked[0])
	if err != nil {
		return err
	}

	// A copy can precede its original or be in another topic, so the survey needs the originals of all flows.
	index := mask.Index{}
	if mask.Searches(rules, c.flags.allowCopies) {
		collect := &mask.Audit{Pass: mask.Collect, Skip: c.flags.skip, Index: index}
		if _, err := c.applyMasks(ctx, masked, sources, collect); err != nil {
			return err
		}
	}
	audit := &mask.Audit{Pass: mask.Survey, Skip: c.flags.skip, Index: index}
	c.surveys = append(c.surveys, audit)
	counts, err := c.applyMasks(ctx, masked, sources, audit)
	if err != nil {
		return err
	}

	var emptied error
	for i, flow := range masked {
		masker, kept := audit.Maskers[i], counts[i]
		if kept == 0 {
			emptied = cmp.Or(emptied, fmt.Errorf("no record of topic %s can be masked: %w", flow.Replay.Topic, masker.WhyOmitted()))
			continue
		}
		flow.Replay.Originals = audit.IndexToDeliver()
		s.ShortenReplay(flow, kept)
		if !sources[flow].Selection.Metadata.Registry && !c.trustIDs {
			flow.Replay.SchemaDependent = masker.SchemaDependent()
		}
		if err := tryFields(flow, kept); err != nil {
			return err
		}
	}
	// A refusal of the audit comes first, because it names all fields with copies.
	findings, err := audit.Judge()
	if err := cmp.Or(err, emptied); err != nil {
		return err
	}
	for _, note := range findings.Notes {
		c.note(flows[0], note)
	}
	for _, warning := range findings.Warnings {
		c.notes = append(c.notes, plan.Problem{Pos: flows[0].Pos, Message: warning, Warning: true})
	}

	// A replay that only edits fields hides nothing, so its findings do not qualify the verdict.
	replay := flows[0].Replay
	if slices.ContainsFunc(rules, func(r mask.Rule) bool { return !r.Edit }) {
		replay.Warnings = findings.Warnings
	} else {
		replay.Notes = append(replay.Notes, findings.Warnings...)
	}
	return nil
}

// note adds a note for the terminal and for the report.
func (c *replayCheck) note(flow *plan.Produce, text string) {
	c.notes, flow.Replay.Notes = append(c.notes, plan.Problem{Pos: flow.Pos, Message: text}), append(flow.Replay.Notes, text)
}

func (c *replayCheck) each(ctx context.Context, flow *plan.Produce, source datafile.Source, visit func(*capture.Record) error) error {
	merger := capture.NewMerger(source.File, *source.Selection)
	progress := datafile.Progress(c.progress, "checking topic "+flow.Replay.Topic)
	for n := range flow.Value.File.Records {
		r, err := merger.Next()
		if err == nil {
			err = cmp.Or(visit(r), ctx.Err())
		}
		if err != nil {
			return err
		}
		if n%1024 == 0 {
			progress(float64(n) / float64(flow.Value.File.Records))
		}
	}
	return nil
}

// applyMasks gives an audit a masker for each flow, and then all records. It counts those that the audit keeps of each flow.
func (c *replayCheck) applyMasks(ctx context.Context, flows []*plan.Produce, sources map[*plan.Produce]datafile.Source, audit *mask.Audit) ([]int64, error) {
	for _, flow := range flows {
		masker, err := gen.NewMasker(flow, sources[flow].Selection.Metadata)
		if err != nil {
			return nil, err
		}
		audit.Maskers = append(audit.Maskers, masker)
	}
	if err := mask.CheckDoubts(audit.Maskers); err != nil {
		return nil, err
	}

	kept := make([]int64, len(flows))
	for i, flow := range flows {
		err := c.each(ctx, flow, sources[flow], func(r *capture.Record) error {
			keep, err := audit.Apply(audit.Maskers[i], r)
			if keep {
				kept[i]++
			}
			return err
		})
		if err != nil {
			return nil, err
		}
	}
	return kept, nil
}

// tryFields tries the generators of a flow's fields on the first of the records that masking keeps.
func tryFields(flow *plan.Produce, kept int64) error {
	const triedRecords = 1000
	records, err := gen.NewRecords(flow, gen.SampleSeed, 0, 0, 1)
	for n := min(kept, triedRecords); n > 0 && err == nil; n-- {
		records.Sample(gen.SampleTime)
		err = records.Values.Err()
	}
	return err
}
