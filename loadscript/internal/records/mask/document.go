package mask

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"strings"

	"github.com/streambus/streambus/wire/schema"
)

// maxDepth limits the containers through which a path leads, and so how often a byte is scanned.
const maxDepth = 64

var (
	errDeep     = fmt.Errorf("is nested more than %d levels deep", maxDepth)
	errLarge    = fmt.Errorf("makes the document larger than %dMiB", maxDocument>>20)
	errEmbedded = errors.New("leads into JSON inside a string: mask that whole string")
	errMapKeys  = errors.New("would keep the e-mail addresses that are the keys of a map: replace the whole map, as with ={}")
	errObject   = errors.New("is an object: name its fields, or all of them with .*, or replace it with =JSON")
)

// maxDocument limits the growth of a document by its replacements.
const maxDocument = 64 << 20

// edit replaces the values at one path of valid JSON, and leaves all other bytes unchanged.
type edit struct {
	with func(dst, original []byte) []byte
	// scalars applies with to the elements of an array at the path, and refuses an object, whose names may be data.
	scalars bool
	format  schema.Type

	// found says that the path led to a value, absent that an object on the way lacked the next name, and null that the
	// way ended at a null. None is set if it ended at an empty array.
	found, absent, null bool
	err                 error
}

func (e *edit) exceedsLimit() bool { return errors.Is(e.err, errDeep) || errors.Is(e.err, errLarge) }

func (e *edit) apply(dst, value []byte, path string, depth int) []byte {
	switch kind := value[0]; {
	case depth > maxDepth:
		e.err = errDeep
	case len(dst) > maxDocument:
		e.err = errLarge
	case path == "" && (!e.scalars || (kind != '[' && kind != '{')):
		e.found = true
		return e.with(dst, value)
	case kind == '[' || kind == '{':
		return e.container(dst, value, path, depth)
	case bytes.HasPrefix(value, []byte(`"{`)), bytes.HasPrefix(value, []byte(`"[`)):
		e.err = errEmbedded
	case kind == 'n':
		e.null = true
	default:
		e.absent = true
	}
	return append(dst, value...)
}

// container follows the path through every element of an array, or every matching member of an object, which can have a
// name twice.
func (e *edit) container(dst, value []byte, path string, depth int) []byte {
	isArray, copied := value[0] == '[', 0
	for m := range members(value) {
		rest, matches := path, isArray
		if !isArray {
			rest, matches = descend(path, Text(m.name))
		}
		// Avro's decoder wraps the value of an ambiguous union in an object with the name of its type.
		if !matches && e.format == schema.Avro && m.only && isBranch(m.name, value[m.start], path) {
			rest, matches = path, true
		}
		if path == "*" && hasAddress(m.name) {
			e.err = errMapKeys
		}
		if matches {
			dst = e.apply(append(dst, value[copied:m.start]...), value[m.start:m.end], rest, depth+1)
			copied = m.end
		}
	}
	switch {
	case isArray || copied > 0:
	case path == "":
		e.err = errObject
	case path[0] != '*':
		e.absent = true
	}
	return append(dst, value[copied:]...)
}

// isBranch reports whether the only member of an object can be the branch of a union in which the path continues.
func isBranch(quotedName []byte, kind byte, path string) bool {
	if path != "" {
		return kind == '{'
	}
	return strings.Contains(`"string" "bytes" "int" "long" "float" "double"`, string(quotedName))
}

// descend returns the rest of a path within the named member. A name can contain dots.
func descend(path string, name []byte) (rest string, ok bool) {
	for _, first := range []string{"*", string(name)} {
		if rest, ok := strings.CutPrefix(path, first); ok && first != "" && (rest == "" || rest[0] == '.') {
			return strings.TrimPrefix(rest, "."), true
		}
	}
	return "", false
}

// member locates a value in an object or array.
type member struct {
	name       []byte // with its quotes
	start, end int
	only       bool
}

// members yields the members of a valid object or array.
func members(container []byte) iter.Seq[member] {
	next := func(at int) int {
		for container[at] <= ' ' || container[at] == ',' || container[at] == ':' {
			at++
		}
		return at
	}
	return func(yield func(member) bool) {
		last := len(container) - 1
		for at, first := next(1), true; at < last; first = false {
			m := member{start: at, end: valueEnd(container, at)}
			if container[0] == '{' {
				m.name, m.start = container[at:m.end], next(m.end)
				m.end = valueEnd(container, m.start)
			}
			at = next(m.end)
			m.only = first && at == last
			if !yield(m) {
				return
			}
		}
	}
}

// valueEnd returns the end of the value that starts at a position inside a valid container.
func valueEnd(container []byte, at int) int {
	for depth := 0; ; at++ {
		switch c := container[at]; {
		case c == '"':
			for at++; container[at] != '"'; at++ {
				if container[at] == '\\' {
					at++
				}
			}
		case c == '{' || c == '[':
			depth++
		case depth == 0 && (c <= ' ' || c == ',' || c == ':' || c == '}' || c == ']'):
			return at
		case c == '}' || c == ']':
			depth--
		}
	}
}

// Text returns the content of a valid JSON string, and any other JSON value as it is.
func Text(value []byte) []byte {
	if value[0] != '"' {
		return value
	}
	if bytes.IndexByte(value, '\\') < 0 {
		return value[1 : len(value)-1]
	}
	var text string
	_ = json.Unmarshal(value, &text) // The value is valid.
	return []byte(text)
}
