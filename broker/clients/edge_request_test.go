package clients

import (
	"encoding/hex"
	"fmt"
	"reflect"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/streambus/streambus/engine/batch"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.yaml.in/yaml/v3"
)

// step is one request of a case as written in the table: a name, an optional version, and the fields in YAML flow
// style.
//
//	OffsetFetch/7 {Group: my-group, Topics: [{Topic: our-one, Partitions: [0, 99]}]}
type step struct {
	key     int16
	version int16 // newest selects the highest version that both sides support
	fields  string
}

const newest = -1

var stepSyntax = regexp.MustCompile(`^(\w+)(?:/(\d+))?(?: (\{.*\}))?$`)

func parseStep(line string) (step, error) {
	m := stepSyntax.FindStringSubmatch(line)
	if m == nil {
		return step{}, fmt.Errorf("invalid step %q: want Name/version {fields}", line)
	}
	for key := range int16(100) {
		if kmsg.NameForKey(key) != m[1] {
			continue
		}
		s := step{key, newest, m[3]}
		if m[2] != "" {
			v, err := strconv.ParseInt(m[2], 10, 16)
			if err != nil {
				return step{}, err
			}
			s.version = int16(v)
		}
		return s, nil
	}
	return step{}, fmt.Errorf("%q: kmsg has no such request", line)
}

var choice = regexp.MustCompile(`<([^<>]*)>`)

// choices expands each <a|b|c>. It returns the text with all first options, and one variant for every other option, so
// one thing varies at a time. Identical groups vary together.
func choices(text string) []string {
	with := func(group, option string) string {
		return choice.ReplaceAllStringFunc(text, func(g string) string {
			if g == group {
				return option
			}
			first, _, _ := strings.Cut(g[1:len(g)-1], "|")
			return first
		})
	}
	all, had := []string{with("", "")}, map[string]bool{}
	for _, g := range choice.FindAllString(text, -1) {
		if had[g] {
			continue
		}
		had[g] = true
		for _, option := range strings.Split(g[1:len(g)-1], "|")[1:] {
			all = append(all, with(g, option))
		}
	}
	return all
}

// requestBuilder builds requests from the table. An omitted field has the protocol's default.
type requestBuilder struct {
	vars map[string]string   // fields of earlier responses by name: $MemberID, or $1.MemberID for the first step's
	ids  map[string][16]byte // topic IDs by name
}

func (f requestBuilder) request(s step, version int16) (kmsg.Request, error) {
	r := kmsg.RequestForKey(s.key)
	r.SetVersion(version)
	v := reflect.ValueOf(r).Elem()
	setDefaults(v)
	var doc yaml.Node
	if err := yaml.Unmarshal([]byte(s.fields), &doc); err != nil {
		return nil, fmt.Errorf("%s: %w", s.fields, err)
	}
	if len(doc.Content) == 0 {
		return r, nil
	}
	if err := f.fill(v, doc.Content[0]); err != nil {
		return nil, fmt.Errorf("%s %s: %w", kmsg.NameForKey(s.key), s.fields, err)
	}
	return r, nil
}

// setDefaults calls Default, which all of kmsg's structs have.
func setDefaults(v reflect.Value) {
	version := v.FieldByName("Version")
	var keep int64
	if version.IsValid() {
		keep = version.Int()
	}
	v.Addr().MethodByName("Default").Call(nil)
	if version.IsValid() {
		version.SetInt(keep)
	}
}

func (f requestBuilder) fill(v reflect.Value, n *yaml.Node) error {
	switch {
	case n.Tag == "!!null":
		v.SetZero()
		return nil
	case v.Kind() == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		if v.Elem().Kind() == reflect.Struct {
			setDefaults(v.Elem())
		}
		return f.fill(v.Elem(), n)
	case n.Kind == yaml.MappingNode && v.Kind() == reflect.Struct:
		return f.fillStruct(v, n)
	case n.Kind == yaml.SequenceNode && v.Kind() == reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), len(n.Content), len(n.Content)))
		for i, e := range n.Content {
			if v.Index(i).Kind() == reflect.Struct {
				setDefaults(v.Index(i))
			}
			if err := f.fill(v.Index(i), e); err != nil {
				return err
			}
		}
		return nil
	case n.Kind == yaml.ScalarNode:
		text, err := f.expand(n.Value)
		if err == nil {
			err = f.fillScalar(v, text)
		}
		return err
	}
	return fmt.Errorf("line %d: %v cannot be a %v", n.Line, n.Value, v.Type())
}

func (f requestBuilder) fillStruct(v reflect.Value, n *yaml.Node) error {
	for i := 0; i < len(n.Content); i += 2 {
		name := n.Content[i].Value
		field := v.FieldByName(name)
		if !field.IsValid() {
			return fmt.Errorf("there is no field %s in %v", name, v.Type())
		}
		if err := f.fill(field, n.Content[i+1]); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	// Versions that identify a topic by ID get the ID of the name. Only Metadata and DeleteTopics have both fields in
	// one version.
	topic, id := v.FieldByName("Topic"), v.FieldByName("TopicID")
	if id.IsValid() && id.IsZero() && topic.Kind() == reflect.String {
		id.Set(reflect.ValueOf(f.topicID(topic.String())))
	}
	return nil
}

// topicID returns a nonexistent ID for an unknown name.
func (f requestBuilder) topicID(name string) [16]byte {
	if id, ok := f.ids[name]; ok || name == "" {
		return id
	}
	return [16]byte{0: 0xee, 15: 0xee}
}

var variable = regexp.MustCompile(`\$(\d+\.)?(\w+)([+-]\d+)?`)

// expand substitutes fields of earlier responses: $ProducerEpoch, $ProducerEpoch+1, $1.MemberID.
func (f requestBuilder) expand(text string) (string, error) {
	var err error
	text = variable.ReplaceAllStringFunc(text, func(s string) string {
		m := variable.FindStringSubmatch(s)
		if m[2] == "records" || m[2] == "transactional" {
			return s
		}
		value, ok := f.vars[m[1]+m[2]]
		if !ok {
			err = fmt.Errorf("no earlier response has %s", s)
		}
		if m[3] == "" {
			return value
		}
		a, _ := strconv.ParseInt(value, 10, 64)
		b, _ := strconv.ParseInt(m[3], 10, 64)
		return fmt.Sprint(a + b)
	})
	return text, err
}

func (f requestBuilder) fillScalar(v reflect.Value, text string) error {
	switch v.Kind() {
	case reflect.String:
		v.SetString(text)
	case reflect.Bool:
		b, err := strconv.ParseBool(text)
		v.SetBool(b)
		return err
	case reflect.Float64:
		x, err := strconv.ParseFloat(text, 64)
		v.SetFloat(x)
		return err
	case reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64:
		x, err := strconv.ParseInt(text, 10, v.Type().Bits())
		v.SetInt(x)
		return err
	case reflect.Uint16:
		n, err := strconv.ParseUint(text, 10, 16)
		v.SetUint(n)
		return err
	case reflect.Array:
		v.Set(reflect.ValueOf(f.topicID(text)))
	case reflect.Slice:
		b, err := f.bytes(text)
		v.SetBytes(b)
		return err
	default:
		return fmt.Errorf("cannot make a %v from %q", v.Type(), text)
	}
	return nil
}

// bytes accepts text, 0x with hex digits, $records (a batch of three records) or $transactional (the same, as the first
// batch in the transaction of the last producer returned).
func (f requestBuilder) bytes(text string) ([]byte, error) {
	if digits, ok := strings.CutPrefix(text, "0x"); ok {
		return hex.DecodeString(digits)
	}
	var b batch.Builder
	switch text {
	case "$records":
	case "$transactional":
		id, err := strconv.ParseInt(f.vars["ProducerID"], 10, 64)
		if err != nil {
			return nil, err
		}
		epoch, err := strconv.ParseInt(f.vars["ProducerEpoch"], 10, 16)
		if err != nil {
			return nil, err
		}
		b = batch.Builder{ProducerID: batch.ProducerID(id), ProducerEpoch: batch.ProducerEpoch(epoch), Sequenced: true, Transactional: true}
	default:
		return []byte(text), nil
	}
	for i := range 3 {
		b.Add(time.UnixMilli(int64(1000+i)), nil, []byte("value"))
	}
	return b.Batch(), nil
}
