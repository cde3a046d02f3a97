package avro

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"regexp"
	"strconv"
	"strings"

	"github.com/streambus/streambus/wire/schema/internal/jsontext"
)

// WriteNormal writes bytes that are the same for a text and for what Apache Avro prints after parsing it. They cover the
// types of references, so they are also the same whether a type is referenced or inlined.
func (s *Schema) WriteNormal(w io.Writer) {
	// Named types follow in the order of first mention. Nesting them would recurse through all references.
	var queue []*node
	first, position := map[string]*node{}, map[*node]int{}
	n := normal{annotations: true, mention: func(t *node) any {
		t = cmp.Or(t.original, t)
		if _, known := position[t]; !known {
			if earlier := first[t.name]; earlier != nil && t.repeats(earlier) {
				position[t] = position[earlier]
			} else {
				first[t.name], position[t], queue = t, len(queue), append(queue, t)
			}
		}
		return fmt.Sprint("#", position[t])
	}}
	buffer := jsontext.AppendSorted(nil, n.use(s.root), asDouble)
	_, _ = w.Write(buffer) // w is a hash or a buffer
	for i := 0; i < len(queue); i++ {
		buffer = jsontext.AppendSorted(buffer[:0], n.definition(queue[i]), asDouble)
		_, _ = w.Write(buffer)
	}
}

// repeats reports whether t defines the same type as an earlier definition, which Apache Avro allows. Named types inside
// it are compared by name; their own definitions are checked separately.
func (t *node) repeats(earlier *node) bool {
	return t.outline() == earlier.outline()
}

// outline returns a hash of the definition without annotations. It is cached, because a text can repeat the name of a
// large referenced type many times.
func (t *node) outline() [sha256.Size]byte {
	if t.outlined.Load() == nil {
		n := normal{mention: func(t *node) any { return t.name }}
		t.outlined.Store(new(sha256.Sum256(jsontext.AppendSorted(nil, n.definition(t), asDouble))))
	}
	return *t.outlined.Load()
}

// normal converts types to JSON values with only the attributes that Apache Avro keeps.
type normal struct {
	mention     func(*node) any // stands for a named type
	annotations bool            // keep docs, aliases and the default of an enum
}

func (n normal) use(t *node) any {
	if t.name != "" {
		return n.mention(t)
	}
	return n.definition(t)
}

// reserved are the attributes that Apache Avro drops from a type that has no use for them.
var reserved = []string{"fields", "items", "name", "namespace", "size", "symbols", "values"}

func (n normal) definition(t *node) any {
	v := object(t.attributes, "", t.aliases, t.kind)
	for _, key := range reserved {
		delete(v, key)
	}
	if t.name != "" {
		v["name"] = t.name
	}
	if t.kind == "fixed" {
		v["size"] = json.Number(strconv.Itoa(t.size))
	}
	if t.kind == "enum" && !(n.annotations && t.hasDefaultSymbol()) {
		delete(v, "default")
	}
	n.annotate(v, t.name != "")
	return t.complete(v, n.use, n.field)
}

func (n normal) field(f field) any {
	v := object(f.attributes, f.name, f.aliases, n.use(f.of))
	if order, ok := v["order"].(string); ok {
		if v["order"] = strings.ToLower(order); v["order"] == "ascending" {
			delete(v, "order")
		}
	}
	if text, ok := v["default"].(string); ok && f.of.isFloat() {
		if number, ok := javaDouble(text); ok {
			v["default"] = json.Number(strconv.FormatFloat(number, 'e', -1, 64))
		}
	}
	n.annotate(v, true)
	return v
}

// annotate removes the doc and the aliases where they do not count.
func (n normal) annotate(v map[string]any, named bool) {
	if !named || !n.annotations {
		delete(v, "aliases")
	}
	if _, isText := v["doc"].(string); !isText || !named || !n.annotations {
		delete(v, "doc")
	}
}

// asDouble spells a number by the value that Apache Avro gives it: an integer is exact, and any other is a double.
func asDouble(number string) string {
	if strings.Trim(number, "-0123456789") != "" {
		f, _ := strconv.ParseFloat(number, 64) // infinite if out of range
		if math.IsInf(f, 0) || math.IsNaN(f) {
			return strconv.Quote(strings.NewReplacer("+Inf", "Infinity", "-Inf", "-Infinity").Replace(fmt.Sprint(f)))
		}
		number = strconv.FormatFloat(f, 'e', -1, 64)
	}
	return jsontext.ByValue(number)
}

// javaNumber is the syntax of Java's Double.parseDouble. The groups are the sign and a word or a number.
var javaNumber = regexp.MustCompile(`^([+-]?)(?:(NaN|Infinity)|([\d.]+(?:[eE][+-]?\d+)?|0[xX][\da-fA-F.]+[pP][+-]?\d+)[fFdD]?)$`)

// javaDouble converts a string that is the default of a float or double, such as "NaN".
func javaDouble(text string) (float64, bool) {
	m := javaNumber.FindStringSubmatch(strings.TrimFunc(text, func(r rune) bool { return r <= ' ' }))
	switch {
	case m == nil:
		return 0, false
	case m[2] == "NaN":
		return math.NaN(), true
	}
	f, err := strconv.ParseFloat(m[1]+m[2]+m[3], 64)
	return f, err == nil || errors.Is(err, strconv.ErrRange)
}
