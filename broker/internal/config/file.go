package config

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"
)

// isProperties reports whether a file is Java properties rather than YAML, by its extension or else its first
// significant line.
func isProperties(path string, b []byte) bool {
	switch strings.ToLower(filepath.Ext(path)) {
	case ".properties":
		return true
	case ".yaml", ".yml", ".json":
		return false
	}
	for line := range bytes.Lines(b) {
		if line = bytes.TrimSpace(line); len(line) > 0 && line[0] != '#' {
			equals, colon := bytes.IndexByte(line, '='), bytes.IndexByte(line, ':')
			return line[0] == '!' || equals >= 0 && (colon < 0 || equals < colon)
		}
	}
	return false
}

// readYAML flattens a YAML file into dotted keys. It walks the nodes instead of decoding a struct, so that every error
// can name its line.
func readYAML(path string, b []byte) (entries []entry, problems []string) {
	at := 0
	for line := range bytes.Lines(b) {
		at++
		if !utf8.Valid(line) {
			return nil, []string{fmt.Sprintf("%s:%d: it is not UTF-8: save it as UTF-8", path, at)}
		}
	}
	w := yamlWalk{path: path}
	for decoder, seen := yaml.NewDecoder(bytes.NewReader(b)), false; ; {
		var doc yaml.Node
		if err := decoder.Decode(&doc); errors.Is(err, io.EOF) {
			return w.entries, w.problems
		} else if err != nil {
			return nil, []string{fmt.Sprintf("%s: not YAML: %s%s", path, strings.TrimPrefix(err.Error(), "yaml: "), indentedByTab(b))}
		}
		if len(doc.Content) == 0 || doc.Content[0].Tag == "!!null" {
			continue
		}
		switch root := doc.Content[0]; {
		case seen:
			w.errorf(&doc, `a second YAML document starts here, and the file must be a single document: remove the "---" line`)
		case root.Kind != yaml.MappingNode:
			w.errorf(root, "the file must hold key: value pairs")
		default:
			w.mapping("", root, 0)
		}
		seen = true
	}
}

// indentedByTab returns a hint that names the first line indented with a tab, or "".
func indentedByTab(b []byte) string {
	at := 0
	for line := range bytes.Lines(b) {
		at++
		if blank := line[:len(line)-len(bytes.TrimLeft(line, " \t"))]; bytes.ContainsRune(blank, '\t') {
			return fmt.Sprintf("; line %d is indented by a tab, but YAML requires spaces", at)
		}
	}
	return ""
}

type yamlWalk struct {
	path     string
	entries  []entry
	problems []string
}

// maxDepth bounds the nesting: the longest key has six parts.
const maxDepth = 16

func (w *yamlWalk) errorf(n *yaml.Node, format string, args ...any) {
	w.problems = append(w.problems, fmt.Sprintf("%s:%d: %s", w.path, n.Line, fmt.Sprintf(format, args...)))
}

func (w *yamlWalk) mapping(prefix string, m *yaml.Node, depth int) {
	if depth > maxDepth {
		w.errorf(m, "keys are nested too deeply")
		return
	}
	for i := 0; i+1 < len(m.Content); i += 2 {
		key, val := m.Content[i], m.Content[i+1]
		if key.Kind != yaml.ScalarNode {
			w.errorf(key, "a key must be a scalar")
			continue
		}
		w.node(prefix+key.Value, key, val, depth)
	}
}

func (w *yamlWalk) node(name string, key, val *yaml.Node, depth int) {
	switch val.Kind {
	case yaml.MappingNode:
		w.mapping(name+".", val, depth+1)
	case yaml.ScalarNode:
		if val.Tag == "!!null" {
			w.errorf(key, "%s has no value", name)
			return
		}
		w.add(name, key, val.Value)
	case yaml.SequenceNode:
		items := make([]string, 0, len(val.Content))
		for _, item := range val.Content {
			if item.Kind != yaml.ScalarNode {
				w.errorf(item, "%s must be a list of scalars", name)
				return
			}
			items = append(items, item.Value)
		}
		separator := ","
		if name == "super.users" { // certificate names contain commas
			separator = ";"
		}
		w.add(name, key, strings.Join(items, separator))
	default:
		w.errorf(val, "%s: anchors and aliases are not supported", name)
	}
}

func (w *yamlWalk) add(name string, key *yaml.Node, raw string) {
	w.entries = append(w.entries, entry{name, raw, fmt.Sprintf("%s:%d", w.path, key.Line)})
}
