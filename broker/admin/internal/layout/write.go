package layout

import (
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Writer appends a formatted record to dst.
type Writer func(dst []byte, r *kgo.Record) []byte

// NewWriter returns a Writer that writes null for a null key or value. {quoted} always writes the word null.
func NewWriter(layout, null string) (Writer, error) {
	tokens, err := split(layout)
	if err != nil {
		return nil, err
	}
	var parts []Writer
	for len(tokens) > 0 {
		n := max(1, slices.IndexFunc(tokens, token.quoted)) // pass the longest possible run to franz-go
		if !slices.ContainsFunc(tokens, token.quoted) {
			n = len(tokens)
		}
		part, err := writerOf(tokens[:n], null)
		if err != nil {
			return nil, err
		}
		parts, tokens = append(parts, part), tokens[n:]
	}
	return func(dst []byte, r *kgo.Record) []byte {
		for _, part := range parts {
			dst = part(dst, r)
		}
		return dst
	}, nil
}

// quoted reports whether the verb uses {quoted}, which franz-go lacks.
func (t token) quoted() bool {
	return (t.verb == 'k' || t.verb == 'v') && t.arg == "quoted" || t.verb == 'h' && strings.Contains(t.arg, "{quoted}")
}

// writerOf returns a Writer for one quoted token, or for a run of other tokens.
func writerOf(tokens []token, null string) (Writer, error) {
	switch t := tokens[0]; {
	case !t.quoted():
		source := ""
		for _, t := range tokens {
			source += t.source
		}
		f, err := kgo.NewRecordFormatter(source)
		if err != nil || null == "" {
			return f.AppendRecord, err
		}
		return func(dst []byte, r *kgo.Record) []byte { return f.AppendRecord(dst, replaceNulls(r, []byte(null))) }, nil
	case t.verb == 'k':
		return func(dst []byte, r *kgo.Record) []byte { return quote(dst, r.Key) }, nil
	case t.verb == 'v':
		return func(dst []byte, r *kgo.Record) []byte { return quote(dst, r.Value) }, nil
	default: // headers
		one, err := NewWriter(t.arg, null)
		return func(dst []byte, r *kgo.Record) []byte {
			for _, h := range r.Headers {
				dst = one(dst, &kgo.Record{Key: []byte(h.Key), Value: h.Value})
			}
			return dst
		}, err
	}
}

// replaceNulls returns a copy of r with the null text in place of nulls, so that lengths match the output.
func replaceNulls(r *kgo.Record, null []byte) *kgo.Record {
	out := &kgo.Record{
		Key: r.Key, Value: r.Value, Headers: slices.Clone(r.Headers), Timestamp: r.Timestamp, Topic: r.Topic,
		Partition: r.Partition, Attrs: r.Attrs,
		ProducerEpoch: r.ProducerEpoch, ProducerID: r.ProducerID, LeaderEpoch: r.LeaderEpoch, Offset: r.Offset,
	}
	if r.Key == nil {
		out.Key = null
	}
	if r.Value == nil {
		out.Value = null
	}
	for i, h := range out.Headers {
		if h.Value == nil {
			out.Headers[i].Value = null
		}
	}
	return out
}

// quote appends b as a double-quoted Go string, or null.
func quote(dst, b []byte) []byte {
	if b == nil {
		return append(dst, "null"...)
	}
	return strconv.AppendQuote(dst, string(b))
}
