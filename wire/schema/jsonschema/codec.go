package jsonschema

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	validator "github.com/santhosh-tekuri/jsonschema/v6"

	"github.com/streambus/streambus/wire/schema/internal/jsontext"
	"github.com/streambus/streambus/wire/schema/internal/limit"
)

// Decode appends a record's JSON to dst as one line, without validating it. On error it returns dst unchanged.
func Decode(dst, body []byte) ([]byte, error) {
	if len(body) > limit.Value || jsontext.Depth(body) > limit.Depth {
		return dst, limit.ErrValue
	}
	buf := bytes.NewBuffer(dst)
	if err := json.Compact(buf, bytes.ToValidUTF8(body, []byte("\uFFFD"))); err != nil {
		return dst, fmt.Errorf("invalid JSON: %w", err)
	}
	return buf.Bytes(), nil
}

// Encoder implements schema.Encoder: it validates documents. Its work is not bounded, so a broker must not use it.
type Encoder struct{ compiled *validator.Schema }

var validatorDrafts = map[int]*validator.Draft{4: validator.Draft4, 6: validator.Draft6, 7: validator.Draft7,
	2019: validator.Draft2019, 2020: validator.Draft2020}

// NewEncoder compiles the schema for validation. Patterns that Go cannot evaluate, such as lookaheads, match anything.
func (s *Schema) NewEncoder() (*Encoder, error) {
	compiled, err := s.compile(false)
	if err != nil {
		return nil, err
	}
	return &Encoder{compiled}, nil
}

// compile builds the validator. allFormats asserts "format" even in the drafts that make it an annotation.
func (s *Schema) compile(allFormats bool) (*validator.Schema, error) {
	c := validator.NewCompiler()
	if allFormats {
		c.AssertFormat()
	}
	c.UseLoader(loader{s}) // the default one opens files
	c.UseRegexpEngine(func(expression string) (validator.Regexp, error) {
		if re, err := regexp.Compile(toRE2(expression)); err == nil {
			return re, nil
		}
		return anyString(expression), nil
	})
	compiled, err := c.Compile(rootURL)
	if err != nil {
		return nil, fmt.Errorf("cannot validate with this schema: %s", oneLine(err))
	}
	return compiled, nil
}

// Append implements schema.Encoder.
func (e *Encoder) Append(dst, document []byte) ([]byte, error) {
	out, err := Decode(dst, document)
	if err != nil {
		return dst, err
	}
	v, err := validator.UnmarshalJSON(bytes.NewReader(document))
	if err == nil {
		err = e.compiled.Validate(v)
	}
	if err != nil {
		return dst, errors.New(oneLine(err))
	}
	return out, nil
}

// oneLine joins the validator's list of causes, without its heading.
func oneLine(err error) string {
	lines := strings.Split(err.Error(), "\n")
	if len(lines) > 1 {
		lines = lines[1:]
	}
	for i, line := range lines {
		lines[i] = strings.TrimLeft(line, " -")
	}
	return fmt.Sprintf("%.500s", strings.Join(lines, "; "))
}

const rootURL = "schema://registry/schema"

// loader serves a schema and its references to the validator.
type loader struct{ *Schema }

func (l loader) Load(address string) (any, error) {
	if address == rootURL {
		return l.document.withDraft(), nil
	}
	var found *Schema
	longest := 0
	for _, name := range slices.Sorted(maps.Keys(l.references)) {
		s, suffix := l.references[name], path.Clean("/"+name)
		if name == address || s.document.id == address {
			return s.document.withDraft(), nil
		}
		if len(suffix) > longest && strings.HasSuffix(address, suffix) { // a relative name
			found, longest = s, len(suffix)
		}
	}
	if found == nil {
		return nil, ErrUnknownReference
	}
	return found.document.withDraft(), nil
}

// withDraft returns the document with the $schema under which it was parsed.
func (d *document) withDraft() any {
	root, ok := d.value.(object)
	if !ok {
		return d.value
	}
	root = maps.Clone(root)
	root["$schema"] = validatorDrafts[d.draft].String()
	return root
}

// escapes matches each escape of a pattern. It takes \uXXXX as a whole unless that is half of a surrogate pair.
var escapes = regexp.MustCompile(`\\(u(?i:[0-9a-cef][0-9a-f]|d[0-7])(?i:[0-9a-f]{2})|.)`)

// toRE2 rewrites ECMAScript's \uXXXX, which RE2 lacks.
func toRE2(expression string) string {
	return escapes.ReplaceAllStringFunc(expression, func(escape string) string {
		if len(escape) != len(`\uXXXX`) {
			return escape
		}
		return `\x{` + escape[2:] + "}"
	})
}

type anyString string

func (s anyString) String() string        { return string(s) }
func (anyString) MatchString(string) bool { return true }
