package gen

import (
	"slices"
	"strings"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/records/capture"
	"github.com/streambus/streambus/loadscript/internal/records/datafile"
	"github.com/streambus/streambus/loadscript/internal/records/mask"
)

// openCapture gives the scope the records of a replay. The cursor masks them and translates their schema IDs as it reads
// ahead, so nothing that uses it can see an original.
func (s *scope) openCapture(flow *plan.Produce) error {
	source, err := datafile.Decode(flow.Value.File.Source[0])
	if err != nil {
		return err
	}
	replay, metadata := flow.Replay, source.Selection.Metadata
	masker, err := NewMasker(flow, metadata)
	if err != nil {
		return err
	}
	masks, audit := flow.Masks(), mask.Audit{Pass: mask.Deliver, Skip: replay.SkipUnmaskable, Index: replay.Originals}
	codecs := [capture.Parts]*mask.Codec{mask.NewCodec(capture.Key, &metadata), mask.NewCodec(capture.Value, &metadata)}
	translator := capture.Translator{IDs: replay.SchemaIDs, Decodes: func(r *capture.Record, p capture.Part) bool {
		return codecs[p].Decode(r) == nil
	}}
	s.metadata = translated(metadata, translator)
	s.capture, err = datafile.Captured(source, func(r *capture.Record) (bool, error) {
		if masks {
			if keep, err := audit.Apply(masker, r); !keep {
				return false, err
			}
		}
		translator.Apply(r)
		return true, nil
	})
	return err
}

// translated returns the metadata with the IDs that a translator gives the schemas.
func translated(m capture.Metadata, t capture.Translator) *capture.Metadata {
	m.Schemas = slices.Clone(m.Schemas)
	for i, s := range m.Schemas {
		if id := t.IDs[s.Part][string(s.ID)]; id != nil {
			m.Schemas[i].ID = id
		}
	}
	return &m
}

// MaskRules returns the rules for the mask and the fields of a replay.
func MaskRules(flow *plan.Produce) ([]mask.Rule, error) {
	replay := flow.Replay
	rules, err := mask.ParseRules(replay.Mask)
	if err != nil {
		return nil, err
	}
	for _, f := range flow.Value.Fields {
		rule := mask.Rule{Name: f.Name, Part: capture.Value, Deferred: !isPersonal(f.Value), Address: f.Value.Kind == plan.ValueEmail}
		rule.Edit = !hasPersonal(f.Value)
		rule.Path, rule.Optional = strings.CutSuffix(f.Name, "?")
		if !rule.Deferred {
			if rule.With, err = pseudonymous(f.Value, replay.Secret); err != nil {
				return nil, err
			}
		}
		rules = append(rules, rule)
	}
	return rules, nil
}

// NewMasker returns the masker for the MaskRules of a replay.
func NewMasker(flow *plan.Produce, metadata capture.Metadata) (*mask.Masker, error) {
	replay := flow.Replay
	rules, err := MaskRules(flow)
	if err != nil {
		return nil, err
	}
	return mask.New(mask.Options{
		Topic: replay.Topic, Rules: rules, Secret: replay.Secret, Metadata: metadata, AllowCopies: replay.AllowCopies,
		DropsKey: flow.Key.Kind != "captured", DropsHeader: func(name []byte) bool { return !KeepsHeader(flow, name) },
	}), nil
}

// isPersonal reports whether a field's generator stands for a person, who must stay the same in all records. Other
// generators give each record a new value, which a capture that starts again needs for its IDs.
func isPersonal(v plan.Value) bool {
	return v.Shared == 0 && slices.Contains([]string{plan.ValueEmail, plan.ValueName}, v.Kind)
}

// hasPersonal reports whether a field's generator makes up a name or an e-mail address anywhere. Such a field hides data.
func hasPersonal(v plan.Value) (found bool) {
	v.Walk(func(v *plan.Value) { found = found || v.Kind == plan.ValueEmail || v.Kind == plan.ValueName })
	return found
}

// pseudonymous returns a generator of JSON whose value depends only on the secret and the original.
func pseudonymous(v plan.Value, secret []byte) (with func(dst, original []byte) []byte, err error) {
	c := newCompiler(0, 0, 1, newScope())
	c.reseeded = &reseeded{}
	g, pseudonyms := c.values(), mask.NewPseudonyms(secret)
	g.root, err = c.json(v)
	return func(dst, original []byte) []byte {
		c.reseeded.to(pseudonyms.Seed(original))
		return g.Append(dst, 0)
	}, err
}
