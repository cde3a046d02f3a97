package script

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"go.starlark.net/starlark"

	"github.com/streambus/streambus/internal/textfile"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/diag"
	"github.com/streambus/streambus/loadscript/internal/records/gen"
	"github.com/streambus/streambus/loadscript/internal/script/units"
	"github.com/streambus/streambus/wire/schema"
	"github.com/streambus/streambus/wire/schema/avro"
	"github.com/streambus/streambus/wire/schema/proto"
)

const (
	defaultSamples = 1000     // documents that are encoded before the run
	maxSamples     = 100_000  // a longer file is encoded during the run
	sampledBytes   = 64 << 10 // of the documents that gen.schema checks, which can be large
	maxReferences  = 200

	wantReferences    = `a list of files such as ["lib/item.avsc"], or a dict from files to subjects`
	referencesExample = `references = ["lib/item.avsc"]`
)

// reference is an item of gen.avro's references. An empty subject stands for the type's full name.
type reference struct{ path, subject, text string }

var typeReferences = &argType{name: "files", want: wantReferences, example: `["lib/item.avsc"]`, unpack: unpackReferences}

func unpackReferences(c *conv, v starlark.Value) any {
	var list []reference
	name := func(v starlark.Value) string {
		s, ok := starlark.AsString(v)
		if !ok || s == "" {
			c.err(units.WrongType(v, "a file name or subject"), "")
		}
		return s
	}
	if d, ok := v.(*starlark.Dict); ok {
		for _, kv := range d.Items() {
			list = append(list, reference{path: name(kv[0]), subject: name(kv[1])})
		}
	} else {
		items(c, v, wantReferences, func(v starlark.Value) { list = append(list, reference{path: name(v)}) })
	}
	if len(list) > maxReferences {
		c.reject(problem{off: -1, msg: fmt.Sprintf("has more than %d entries", maxReferences)})
	}
	return list
}

// rejectFile reports an error in the file that a parameter names.
func rejectFile(c *call, param, path string, err error) {
	example := c.table.Example
	if errors.Is(err, avro.ErrUnknownType) {
		example = referencesExample
	}
	c.reject(param, fmt.Sprintf("%q %v", diag.Clip(path, 60), err), "", example)
}

func fileText(c *call, path string) (string, error) {
	text, err := c.s.dir.content(path)
	if err == nil {
		text, err = textfile.Decode(text)
	}
	return string(text), err
}

func parseAvro(text string, references []*avro.Schema) (s *avro.Schema, uses []string, err error) {
	if s, err = avro.Parse([]byte(text), references...); err != nil {
		return nil, nil, fmt.Errorf("is not a valid Avro schema: %w", err)
	}
	for _, used := range s.Uses() {
		uses = append(uses, used.Name())
	}
	return s, uses, nil
}

func buildAvro(c *call) (any, error) {
	path := arg[string](c, "schema")
	s := avroFile(c, "schema", path)
	if s != nil {
		s.AvroJSON = arg[bool](c, "avro_json")
	}
	return encoded(c, s, path), nil
}

// avroFile reads the schema that a parameter names, with the call's references. It returns nil after an error, as do
// jsonSchemaFile and protobufFile.
func avroFile(c *call, param, path string) *plan.Schema {
	s := &plan.Schema{Kind: "avro"}
	references, ok := readReferences(c, s)
	if !ok {
		return nil
	}
	var err error
	if s.Text, err = fileText(c, path); err == nil {
		_, s.Uses, err = parseAvro(s.Text, references)
	}
	if err != nil {
		rejectFile(c, param, path, err)
		return nil
	}
	return s
}

// readReferences adds the referenced schemas to s, each after those that it uses, and returns them parsed.
func readReferences(c *call, s *plan.Schema) (parsed []*avro.Schema, ok bool) {
	if c.table.index("references") < 0 {
		return nil, true
	}
	pending := slices.Clone(arg[[]reference](c, "references"))
	for i, r := range pending {
		var err error
		if pending[i].text, err = fileText(c, r.path); err != nil {
			rejectFile(c, "references", r.path, err)
			return nil, false
		}
	}
	for postponed := 0; len(pending) > 0; {
		r := pending[0]
		pending = pending[1:]
		p, uses, err := parseAvro(r.text, parsed)
		switch {
		case errors.Is(err, avro.ErrUnknownType) && postponed < len(pending):
			pending, postponed = append(pending, r), postponed+1
			continue
		case err != nil:
		case p.Name() == "":
			err = errors.New("defines no record, enum or fixed type")
		case slices.ContainsFunc(parsed, func(o *avro.Schema) bool { return o.Name() == p.Name() }):
			err = fmt.Errorf("defines %s, as does another reference", p.Name())
		}
		if err != nil {
			rejectFile(c, "references", r.path, err)
			return nil, false
		}
		parsed, postponed = append(parsed, p), 0
		s.References = append(s.References, plan.Reference{Name: p.Name(), Subject: r.subject, Text: r.text, Uses: uses})
	}
	return parsed, true
}

func buildJSONSchema(c *call) (any, error) {
	path := arg[string](c, "schema")
	return encoded(c, jsonSchemaFile(c, "schema", path), path), nil
}

func jsonSchemaFile(c *call, param, name string) *plan.Schema {
	s := &plan.Schema{Kind: "json"}
	files := jsonFiles{c, s, path.Dir(name), map[string]bool{}}
	var err error
	if s.Text, s.Uses, err = files.read(path.Base(name)); err != nil {
		rejectFile(c, param, name, err)
		return nil
	}
	parsed, err := gen.ParseJSONSchema(s)
	if err == nil {
		err = parsed.Validate()
	}
	if err != nil {
		rejectFile(c, param, name, fmt.Errorf("is not a valid JSON Schema: %w", err))
		return nil
	}
	return s
}

// jsonFiles adds the files that a JSON Schema refers to by relative paths to its references.
type jsonFiles struct {
	c      *call
	schema *plan.Schema
	dir    string          // of the schema; names are relative to it
	done   map[string]bool // false while a file's own references are being read
}

func (j jsonFiles) read(name string) (text string, uses []string, err error) {
	if text, err = fileText(j.c, path.Join(j.dir, name)); err != nil {
		return "", nil, err
	}
	if len(text) > schema.MaxText || len(j.done) > maxReferences {
		return "", nil, fmt.Errorf("is larger than 1MiB, or refers to more than %d files", maxReferences)
	}
	imports, err := schema.Imports(schema.JSON, text)
	if err != nil {
		return "", nil, fmt.Errorf("is not a valid JSON Schema: %w", err)
	}
	for _, written := range imports {
		if strings.Contains(written, ":") {
			continue // a URL, which can only be the $id of another reference
		}
		r := plan.Reference{Name: path.Join(path.Dir(name), written)}
		if _, seen := j.done[r.Name]; !seen {
			j.done[r.Name] = false
			if r.Text, r.Uses, err = j.read(r.Name); err != nil {
				return "", nil, fmt.Errorf("refers to %q: %w", diag.Clip(written, 60), err)
			}
			j.done[r.Name], j.schema.References = true, append(j.schema.References, r)
		}
		if j.done[r.Name] {
			uses = append(uses, r.Name)
		}
	}
	return text, uses, nil
}

func buildProtobuf(c *call) (any, error) {
	path := arg[string](c, "descriptors")
	return encoded(c, protobufFile(c, "descriptors", path), path), nil
}

func protobufFile(c *call, param, path string) *plan.Schema {
	set, name, candidates, err := descriptorSet(c, path, arg[string](c, "message"))
	var message *proto.Message
	if err == nil {
		message, err = proto.Parse(set, name)
	}
	if err != nil {
		rejectFile(c, param, path, err)
		return nil
	}
	return &plan.Schema{Kind: "protobuf", Message: name, Place: schema.AppendIndexes(nil, message.Indexes()),
		Descriptors: [][]byte{set}, Candidates: candidates}
}

// descriptorSet reads a descriptor set, or compiles one from a .proto file. It also returns the full name of the
// message, which in a .proto file may lack its package, or be empty for the first of the candidates.
func descriptorSet(c *call, name, message string) (set []byte, fullName string, candidates []string, err error) {
	if !strings.HasSuffix(name, ".proto") {
		if message == "" {
			return nil, "", nil, errors.New("is a descriptor set, so message must name one of its messages")
		}
		set, err = c.s.dir.content(name)
		return set, message, nil, err
	}
	name = path.Clean(strings.TrimPrefix(name, "//"))
	text, err := fileText(c, name)
	if err != nil {
		return nil, "", nil, err
	}
	f, err := (&protoFiles{c, path.Dir(name), map[string]*proto.File{}}).compile(text)
	if err != nil {
		return nil, "", nil, fmt.Errorf("does not compile: %w", err)
	}
	candidates = messageCandidates(f, message)
	if m, _, err := f.Message(message); err == nil {
		message = m.Name()
	} else if message == "" {
		return nil, "", nil, errors.New("declares no message")
	}
	return f.DescriptorSet(name), message, candidates, nil
}

// messageCandidates returns the top-level messages of a file if there are several and none is chosen.
func messageCandidates(f *proto.File, chosen string) (names []string) {
	for chosen == "" {
		m, err := f.MessageAt([]int{len(names)})
		if err != nil {
			break
		}
		names = append(names, m.Name())
	}
	if len(names) < 2 {
		return nil
	}
	return names
}

// protoFiles compiles a .proto file with its imports.
type protoFiles struct {
	c        *call
	dir      string                 // of the file
	imported map[string]*proto.File // nil while a file's own imports are being compiled
}

func (p *protoFiles) compile(text string) (*proto.File, error) {
	if len(text) > schema.MaxText {
		return nil, errors.New("it is larger than 1MiB")
	}
	names, err := schema.Imports(schema.Protobuf, text)
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		f, seen := p.imported[name]
		switch {
		case f != nil:
			continue
		case seen:
			return nil, fmt.Errorf("%s imports itself", name)
		case len(p.imported) >= maxReferences:
			return nil, fmt.Errorf("it imports more than %d files", maxReferences)
		}
		p.imported[name] = nil
		text, err := p.find(name)
		if err == nil {
			p.imported[name], err = p.compile(text)
		}
		if err != nil {
			return nil, fmt.Errorf("import %q: %w", diag.Clip(name, 60), err)
		}
	}
	return proto.ParseFile(text, p.imported)
}

// find reads an import from the file's directory, or from the nearest one above it up to the script's.
func (p *protoFiles) find(name string) (string, error) {
	for dir := p.dir; ; dir = path.Dir(dir) {
		if text, err := fileText(p.c, path.Join(dir, name)); err == nil || dir == path.Dir(dir) {
			return text, err
		}
	}
}

// encoded checks samples of the call's JSON generator against the schema, and returns a value that is encoded for each
// record. It also prepares the cheaper forms that the flow may use instead.
func encoded(c *call, s *plan.Schema, path string) *encoding {
	if s == nil {
		return nil
	}
	s.Subject = arg[string](c, "subject")
	source := arg[plan.Value](c, "value")
	if source.Origin == 0 {
		// A plain dict needs an origin, so that a key can share its fields.
		source = c.s.newGenerator(&built{table: c.table, pos: c.pos, value: source}).plan()
	}
	return sampleEncoding(c, "value", plan.Value{Kind: plan.ValueEncoded, Path: path, Schema: s, List: []plan.Value{source}})
}

// encoding is the result of a built-in that encodes values.
type encoding struct {
	plan.Value             // encodes each record
	limit      int         // the pool argument; 0: None
	pool       *plan.Value // the samples, which cost nothing under load; nil unless cycling through them sends what the script says
}

// sampleEncoding encodes samples of v, and blames the parameter for one that does not match the schema.
func sampleEncoding(c *call, param string, v plan.Value) *encoding {
	source, limit := v.List[0], arg[int](c, "pool")
	values, err := gen.NewValues(c.s.withSharing(v), gen.SampleSeed, 0, 1)
	if err != nil {
		c.reject(param, strings.TrimPrefix(err.Error(), "gen: "), "", c.table.Example)
		return nil
	}
	rows := min(longestPool(source), maxSamples)
	n, pooled := limit, !source.Contains(plan.ValueNow)
	if limit == 0 {
		n = defaultSamples
		if rows > n || source.Kind == plan.ValuePool {
			n = rows
		}
		isFile := source.Kind == plan.ValuePool && n == len(source.Pool) && !source.ChoosesRows()
		pooled = isFile || !source.Contains(plan.ValueKinds(plan.Fresh)...)
	}
	var pool [][]byte
	var body []byte
	sum, documentBytes := 0, 0
	for i := range n {
		if limit == 0 && source.Kind == plan.ValueSampled && i >= rows && documentBytes > sampledBytes {
			n = i
			break
		}
		if limit > 0 && i > 0 && source.Kind == plan.ValueSampled && c.s.watch.elapsed() > c.s.opts.Timeout*3/4 {
			c.reject("pool", fmt.Sprintf("is too large for this schema: after %d values, the script was near its time limit", i), "", "")
			return nil
		}
		body = values.Append(body[:0], gen.SampleTime)
		if _, err := values.Mismatches(); err != nil {
			c.reject(param, err.Error(), "", c.table.Example)
			return nil
		}
		documentBytes += len(values.Document(body))
		sum, v.Largest = sum+len(body), max(v.Largest, len(body))
		if sum > maxPoolBytes && pooled && limit > 0 {
			c.reject("pool", "generates more than 64MiB in total: choose a smaller pool", "", c.table.Example)
			return nil
		}
		// A pool cannot tell an empty encoding from a tombstone.
		if pooled = pooled && len(body) > 0 && sum <= maxPoolBytes; pooled {
			pool = append(pool, slices.Clone(body))
		}
	}
	v.Size = max((sum+n/2)/n, 1)
	e := &encoding{Value: v, limit: limit}
	if pooled {
		e.pool = &plan.Value{Kind: plan.ValuePool, Path: v.Path, Schema: v.Schema, Header: v.Header, Pool: pool, Size: meanLength(pool),
			Samples: rows == 0}
	}
	return e
}

// cheapest returns the cheapest form of v, which is the encoding in a flow and shares nothing with the rest of its
// record. A pool of encoded values has lost their JSON, so it is no option if the flow needs that.
func (e *encoding) cheapest(v plan.Value, needsJSON bool) plan.Value {
	if e.pool != nil && !needsJSON {
		return *e.pool
	}
	if e.limit == 0 || v.Contains(plan.ValueNow) {
		return v
	}
	values, err := gen.NewValues(v, gen.SampleSeed, 0, 1)
	if err != nil {
		return v // reported by sampleEncoding
	}
	documents := plan.Value{Kind: plan.ValuePool, Path: v.List[0].Path, Samples: longestPool(v) == 0}
	for range e.limit {
		documents.Pool = append(documents.Pool, slices.Clone(values.Document(values.Append(nil, gen.SampleTime))))
	}
	v.List = []plan.Value{documents}
	return v
}
