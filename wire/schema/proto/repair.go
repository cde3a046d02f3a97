package proto

import (
	"maps"
	"slices"
	"strings"

	"github.com/bufbuild/protocompile/options"
	"github.com/bufbuild/protocompile/parser"
	"github.com/bufbuild/protocompile/reporter"
	pb "google.golang.org/protobuf/types/descriptorpb"
)

// ParseStoredFile is like ParseFile for a text that some registry has accepted. Other registries do not link a file, so
// they accept much that protoc refuses. Such a file is reduced to what determines the encoding: its messages, fields and
// enums. Validate then says what is wrong with it.
func ParseStoredFile(text string, imports map[string]*File) (*File, error) {
	f, invalid := ParseFile(text, imports)
	if invalid == nil {
		return f, nil
	}
	f, err := parseRepaired(text, imports)
	if err != nil {
		return nil, invalid
	}
	f.invalid = invalid
	return f, nil
}

// Validate returns why ParseFile refuses the text of a file from ParseStoredFile, or nil.
func (f *File) Validate() error { return f.invalid }

func parseRepaired(text string, imports map[string]*File) (f *File, err error) {
	defer recoverAs(&err)
	if strings.TrimSpace(text) == "" {
		return nil, errEmpty
	}
	tree, widest, err := parseTree(repairSyntax(text), widestOf(imports))
	if err != nil {
		return nil, err
	}
	parsed, err := parser.ResultFromAST(tree, false, reporter.NewHandler(nil))
	if err != nil {
		return nil, err
	}
	d := parsed.FileDescriptorProto()
	if err := checkShape(d); err != nil {
		return nil, err
	}
	if _, err := options.InterpretUnlinkedOptions(parsed); err != nil {
		return nil, err
	}
	r := repair{proto3: d.GetSyntax() == "proto3", open: d.GetSyntax() == "proto3" || d.Edition != nil, paths: map[string]bool{}}
	r.file(d, imports)
	l := newLinker(imports)
	if _, err := l.importAll(d.Dependency); err != nil {
		return nil, err
	}
	if f, err = l.file(text, d); err == nil {
		f.widest = widest
	}
	return f, err
}

// repairSyntax blanks the words that the compiler's grammar lacks: labels in a oneof, and those of edition 2024, whose
// encoding is that of edition 2023.
func repairSyntax(text string) string {
	out := []byte(text)
	var last [2]string // the previous two tokens
	var lastAt int
	inOneof := []bool{false}
	for at, token := range lex(text) {
		starts := last[0] == "" || last[0] == ";" || last[0] == "{" || last[0] == "}" // last[1] starts a statement
		switch {
		case token[0] == '/':
			continue
		case token == "{":
			inOneof = append(inOneof, last[0] == "oneof")
		case token == "}":
			inOneof = inOneof[:max(len(inOneof)-1, 1)]
		case last == [2]string{"edition", "="} && strings.Trim(token, `"'`) == "2024":
			copy(out[at+1:], "2023")
		case starts && inOneof[len(inOneof)-1] && (last[1] == "optional" || last[1] == "required"),
			starts && (last[1] == "export" || last[1] == "local") && (token == "message" || token == "enum"),
			last == [2]string{"import", "option"}:
			copy(out[lastAt:], strings.Repeat(" ", len(last[1])))
		}
		last, lastAt = [2]string{last[1], token}, at
	}
	return string(out)
}

// repair changes an unlinked descriptor so that it links.
type repair struct {
	proto3, open bool            // open: enums start at zero
	paths        map[string]bool // to import
}

func (r repair) file(d *pb.FileDescriptorProto, imports map[string]*File) {
	// A reference counts even if no import names it, and an import without a reference may be unused.
	for _, path := range slices.AppendSeq(d.Dependency, maps.Keys(imports)) {
		if imports[path] != nil || IsBuiltin(path) {
			r.paths[path] = true
		}
	}
	r.scope(d.MessageType, d.EnumType, nil)
	d.Dependency, d.PublicDependency, d.WeakDependency = slices.Sorted(maps.Keys(r.paths)), nil, nil
	d.Service, d.Extension, d.Options = nil, nil, &pb.FileOptions{Features: d.GetOptions().GetFeatures()}
}

func (r repair) scope(messages []*pb.DescriptorProto, enums []*pb.EnumDescriptorProto, fields []*pb.FieldDescriptorProto) {
	taken := map[string]bool{}
	for _, f := range fields {
		taken[f.GetName()] = true
		r.field(f)
	}
	for _, m := range messages {
		taken[m.GetName()] = true
		m.Options = &pb.MessageOptions{MapEntry: new(m.GetOptions().GetMapEntry()), Features: m.GetOptions().GetFeatures()}
		m.Extension, m.ExtensionRange, m.ReservedRange, m.ReservedName = nil, nil, nil, nil
		for _, o := range m.OneofDecl {
			o.Options = nil
		}
		r.scope(m.NestedType, m.EnumType, m.Field)
	}
	for _, e := range enums {
		taken[e.GetName()] = true
	}
	for _, e := range enums {
		r.enum(e, taken)
	}
}

func (r repair) field(f *pb.FieldDescriptorProto) {
	kept := &pb.FieldOptions{Features: f.GetOptions().GetFeatures()}
	repeated := f.GetLabel() == pb.FieldDescriptorProto_LABEL_REPEATED
	if repeated && f.Options != nil &&
		f.GetType() != pb.FieldDescriptorProto_TYPE_STRING && f.GetType() != pb.FieldDescriptorProto_TYPE_BYTES {
		kept.Packed = f.Options.Packed
	}
	if f.Label == nil || r.proto3 && !repeated {
		f.Label = pb.FieldDescriptorProto_LABEL_OPTIONAL.Enum()
	}
	f.Options, f.DefaultValue = kept, nil
	if path := wellKnownTypes()[strings.TrimPrefix(f.GetTypeName(), ".")]; path != "" {
		r.paths[path] = true
	}
}

// enum repairs an enum, whose values share the names that are taken in its scope. A value whose name is taken gets the
// enum's name as a suffix.
func (r repair) enum(e *pb.EnumDescriptorProto, taken map[string]bool) {
	zero := slices.IndexFunc(e.Value, func(v *pb.EnumValueDescriptorProto) bool { return v.GetNumber() == 0 })
	if zero < 0 && (r.open || len(e.Value) == 0) {
		e.Value = slices.Insert(e.Value, 0, &pb.EnumValueDescriptorProto{Name: new(e.GetName() + "_0"), Number: new(int32(0))})
	} else if r.open {
		e.Value[0], e.Value[zero] = e.Value[zero], e.Value[0]
	}
	numbers := map[int32]bool{}
	for _, v := range e.Value {
		if taken[v.GetName()] {
			v.Name = new(v.GetName() + "_" + e.GetName())
		}
		taken[v.GetName()], numbers[v.GetNumber()], v.Options = true, true, nil
	}
	e.Options = &pb.EnumOptions{AllowAlias: new(len(numbers) < len(e.Value)), Features: e.GetOptions().GetFeatures()}
	e.ReservedRange, e.ReservedName = nil, nil
}
