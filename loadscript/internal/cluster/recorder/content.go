package recorder

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/streambus/streambus/loadscript/internal/records/capture"
	"github.com/streambus/streambus/loadscript/internal/records/mask"
	"github.com/streambus/streambus/loadscript/internal/records/schema"
)

// These errors say that Options.Mask does not fit the records, and that Options.Registry has failed.
var (
	ErrMask     = errors.New("--mask")
	ErrRegistry = errors.New("--schema-registry")
)

// codecs is indexed by the compression type of a record batch.
var codecs = [...]string{"none", "gzip", "snappy", "lz4", "zstd"}

// keptSettings decide which records a topic accepts and how it stores them. Replication and retention are omitted,
// because they depend on the cluster.
var keptSettings = []string{"cleanup.policy", "compression.type", "delete.retention.ms", "max.message.bytes",
	"message.timestamp.type", "min.compaction.lag.ms"}

// content masks the records of one pass over the topics, and collects their metadata.
type content struct {
	topics map[string]*topicContent
	audit  mask.Audit
}

type topicContent struct {
	masker *mask.Masker
	// declared has only the formats.
	declared capture.Metadata
	// catalog is nil without a registry.
	catalog *schema.Catalog
	byCodec [len(codecs)]int64
	// withID counts the values that seem to have a schema ID.
	withID, records int64
}

// newContent returns the content of a pass that masks nothing.
func newContent(opts Options) *content {
	c := &content{topics: map[string]*topicContent{}}
	for _, name := range opts.Topics {
		t := &topicContent{masker: mask.New(mask.Options{Topic: name}), declared: capture.Metadata{Registry: opts.Registry != nil}}
		_ = t.declared.Declare(name, opts.Declared) // Empty metadata contradicts nothing.
		if opts.Registry != nil {
			t.catalog = opts.Registry.Catalog(name, t.declared)
		}
		c.topics[name] = t
	}
	return c
}

// metadata returns the formats and the schemas of the topic after a pass.
func (t *topicContent) metadata() capture.Metadata {
	if t.catalog == nil {
		return t.declared
	}
	return t.catalog.Metadata()
}

// maskWith makes a pass mask its records by the schemas that an earlier pass has cataloged.
func (c *content) maskWith(opts Options, cataloged *content, pass mask.Pass, index mask.Index) error {
	c.audit = mask.Audit{Pass: pass, Skip: opts.SkipUnmaskable, Index: index}
	for _, name := range opts.Topics {
		masker := mask.New(mask.Options{Topic: name, Rules: opts.Mask, Secret: opts.Secret, Metadata: cataloged.topics[name].metadata(),
			AllowCopies: opts.AllowCopies})
		c.topics[name].masker, c.audit.Maskers = masker, append(c.audit.Maskers, masker)
	}
	if err := mask.CheckDoubts(c.audit.Maskers); err != nil {
		return fmt.Errorf("%w: %w", ErrMask, err)
	}
	return nil
}

// admit masks a record, and reports whether it may be written.
func (c *content) admit(ctx context.Context, r *capture.Record, codec uint8) (bool, error) {
	t := c.topics[string(r.Topic)]
	// The catalog gets the original, because the pseudonym of a small integer can begin like a schema ID.
	original := *r
	keep, err := c.audit.Apply(t.masker, r)
	if t.catalog != nil && keep {
		t.catalog.Add(ctx, &original)
		if err := t.catalog.Err(); err != nil {
			return false, fmt.Errorf("%w: %w", ErrRegistry, err)
		}
	}
	if err != nil {
		return false, fmt.Errorf("%w: %w", ErrMask, err)
	}
	t.records++
	if int(codec) < len(codecs) {
		t.byCodec[codec]++
	}
	if capture.LikelySchemaID(r.Value, r.SchemaHeader(capture.Value)) {
		t.withID++
	}
	return keep, nil
}

// rehearse masks all records without writing them. The originals in a copy or behind a mistyped path would
// otherwise be on the disk by the time that the capture is refused.
func (r *recorder) rehearse(ctx context.Context) error {
	if len(r.opts.Mask) == 0 || r.remaining() == 0 {
		return nil
	}
	audits := []mask.Pass{mask.Survey}
	if mask.Searches(r.opts.Mask, r.opts.AllowCopies) {
		audits = []mask.Pass{mask.Collect, mask.Survey}
	}
	passes := len(audits) + 1
	if r.opts.Registry != nil {
		passes++
	}
	progress, finished := r.opts.Progress, 0
	r.opts.Progress = func(done float64) { progress((float64(finished) + done) / float64(passes)) }
	read := func(c *content) error {
		trial := *r
		trial.content, trial.spans = c, nil
		for _, s := range r.spans {
			trial.spans = append(trial.spans, new(*s))
		}
		err := trial.copy(ctx)
		finished++
		return err
	}

	// Only all records together tell a schema ID from other binary data, so a pass of its own catalogs the schemas.
	cataloged, index := newContent(r.opts), mask.Index{}
	if r.opts.Registry != nil {
		if err := read(cataloged); err != nil {
			return err
		}
	}
	var survey *mask.Audit
	for _, pass := range audits {
		c := newContent(Options{Topics: r.opts.Topics})
		if err := c.maskWith(r.opts, cataloged, pass, index); err != nil {
			return err
		}
		if err := read(c); err != nil {
			return err
		}
		survey = &c.audit
	}

	if err := mask.CheckAllowCopies(r.opts.AllowCopies, survey); err != nil {
		return fmt.Errorf("%w: %w", ErrMask, err)
	}
	findings, err := survey.Judge()
	if err != nil {
		return fmt.Errorf("%w: %w", ErrMask, err)
	}
	r.result.Notes, r.result.Warnings = findings.Notes, findings.Warnings
	return r.content.maskWith(r.opts, cataloged, mask.Deliver, survey.IndexToDeliver())
}

// metadata describes the topics after their records are written, and notes what a replay will lack.
func (r *recorder) metadata(ctx context.Context) map[string]capture.Metadata {
	ctx, cancel := context.WithTimeout(ctx, r.opts.Timeout)
	defer cancel()
	note := func(format string, args ...any) {
		r.result.Notes = append(r.result.Notes, fmt.Sprintf(format, args...))
	}
	// A failure leaves topics out of the result, and each of those gets a note.
	configs, _ := r.admin.DescribeTopicConfigs(ctx, r.topics.Names()...)
	all := map[string]capture.Metadata{}
	var doubts []capture.Doubt
	for _, name := range r.topics.Names() {
		t := r.content.topics[name]
		m := t.metadata()
		m.Codec, m.Settings = codecs[slices.Index(t.byCodec[:], slices.Max(t.byCodec[:]))], map[string]string{}
		m.MaskedKeys = mask.ChangesKeys(r.opts.Mask, name)
		described, err := configs.On(name, nil)
		if err != nil || described.Err != nil {
			note("the settings of topic %s could not be read, so a replay uses the defaults; they need the DescribeConfigs ACL", name)
		}
		for _, c := range described.Configs {
			if slices.Contains(keptSettings, c.Key) && c.Value != nil && c.Source != kmsg.ConfigSourceDefaultConfig {
				m.Settings[c.Key] = *c.Value
			}
		}
		if !m.Registry && 2*t.withID > t.records {
			note("the values of topic %s have schema IDs; a replay can translate them only if you capture with --schema-registry", name)
		}
		for p := range capture.Parts {
			if unresolved := m.Parts[p].Unresolved; unresolved != "" {
				note("topic %s: %s, so a replay cannot translate them; if they are schema IDs, check that it is the registry of this cluster",
					name, unresolved)
			}
			if warning := m.Contradiction(name, p); warning != "" {
				r.result.Warnings = append(r.result.Warnings, warning)
			}
		}
		all[name], doubts = m, append(doubts, m.Doubts(name, capture.Key, capture.Value)...)
	}
	if len(doubts) > 0 {
		note("for a replay to another registry, %v", capture.AskFormats(doubts...))
	}
	return all
}
