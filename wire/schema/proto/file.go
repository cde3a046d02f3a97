package proto

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"strings"

	"github.com/bufbuild/protocompile/ast"
	"github.com/bufbuild/protocompile/linker"
	"github.com/bufbuild/protocompile/options"
	"github.com/bufbuild/protocompile/parser"
	"github.com/bufbuild/protocompile/reporter"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/streambus/streambus/wire/schema/internal/limit"
)

// File is a compiled .proto file. It is immutable, and comparable.
type File struct {
	text       string
	descriptor protoreflect.FileDescriptor
	types      *dynamicpb.Types // of the file and its imports
	imports    *[]*linkedImport // direct and indirect; a source shares them only while a File holds them
	source     *source
	widest     int   // see checkTree
	invalid    error // why protoc would refuse the text, if ParseStoredFile has repaired it
}

// ownName is the name in a File's descriptor. A registered schema has none until a reference gives it one.
const ownName = "default"

// ErrUnknownImport reports an import that is neither given nor built in.
var ErrUnknownImport = errors.New("is neither a reference nor built in")

var errEmpty = errors.New("the schema is empty")

// ParseFile compiles the text of a .proto file, or a base64 FileDescriptorProto. imports holds the direct and indirect
// imports by path; those under google/protobuf, google/type and confluent are built in.
func ParseFile(text string, imports map[string]*File) (f *File, err error) {
	defer recoverAs(&err)
	// Every declaration has a character that base64 lacks.
	if raw, err := base64.StdEncoding.DecodeString(strings.TrimSpace(text)); err == nil && !strings.HasPrefix(text, "//") {
		return parseDescriptor(raw, imports)
	}
	return parseText(text, imports)
}

// recoverAs turns a panic into an error. The Protobuf libraries panic on some descriptors that protoc would not
// produce, such as a google.protobuf.Timestamp with other fields.
func recoverAs(err *error) {
	if p := recover(); p != nil {
		*err = fmt.Errorf("the Protobuf library cannot process this schema: %.200s", fmt.Sprint(p))
	}
}

func widestOf(imports map[string]*File) (widest int) {
	for _, f := range imports {
		if f != nil {
			widest = max(widest, f.widest)
		}
	}
	return widest
}

func parseText(text string, imports map[string]*File) (*File, error) {
	parsed, widest, err := parseSyntax(text, widestOf(imports))
	if err != nil {
		return nil, err
	}
	l := newLinker(imports)
	linkedImports, err := l.importAll(parsed.FileDescriptorProto().Dependency)
	if err != nil {
		return nil, err
	}
	dependencies, err := visibleFiles{}.of(linkedImports)
	if err != nil {
		return nil, err
	}
	handler, symbols := reporter.NewHandler(nil), &linker.Symbols{}
	linked, err := linker.Link(parsed, dependencies, symbols, handler)
	if err == nil {
		_, err = options.InterpretOptions(linked, handler)
	}
	if err == nil {
		err = linked.ValidateOptions(handler, symbols)
	}
	if err != nil {
		return nil, located(err)
	}
	f, err := l.file(text, linked.FileDescriptorProto())
	if err == nil {
		f.widest = widest
	}
	return f, err
}

// parseTree parses text within the limits. widest is as for checkTree.
func parseTree(text string, widest int) (*ast.FileNode, int, error) {
	if err := checkText(text); err != nil {
		return nil, 0, err
	}
	tree, err := parser.Parse(ownName, strings.NewReader(text), reporter.NewHandler(nil))
	if err == nil {
		widest, err = checkTree(tree, widest)
	}
	if err != nil {
		return nil, 0, located(err)
	}
	return tree, widest, nil
}

// parseSyntax is parseTree with the checks that need no names resolved.
func parseSyntax(text string, widest int) (parser.Result, int, error) {
	tree, widest, err := parseTree(text, widest)
	if err != nil {
		return nil, 0, err
	}
	// Unlike protoc, registries accept a map that is written as a repeated message with the option map_entry.
	handler := reporter.NewHandler(reporter.NewReporter(func(err reporter.ErrorWithPos) error {
		if strings.Contains(err.Error(), "map_entry option should not be set explicitly") {
			return nil
		}
		return err
	}, nil))
	parsed, _ := parser.ResultFromAST(tree, true, handler)
	if err := handler.ReporterError(); err != nil {
		return nil, 0, located(err)
	}
	return parsed, widest, checkShape(parsed.FileDescriptorProto())
}

// located replaces the file name in a compiler error, which means nothing to the user.
func located(err error) error {
	if e, ok := errors.AsType[reporter.ErrorWithPos](err); ok && e.GetPosition().Line > 0 {
		return fmt.Errorf("line %d, column %d: %.500s", e.GetPosition().Line, e.GetPosition().Col, e.Unwrap())
	}
	return fmt.Errorf("%.500s", err)
}

// parseDescriptor converts a descriptor to text, and accepts the text only if it compiles to the same descriptor.
func parseDescriptor(raw []byte, imports map[string]*File) (*File, error) {
	if len(raw) == 0 {
		return nil, errEmpty
	}
	d := &descriptorpb.FileDescriptorProto{}
	if err := newBudget(len(raw)).unmarshal(raw, d, nil); err != nil {
		return nil, fmt.Errorf("the schema is neither a .proto file nor a base64 FileDescriptorProto: %w", err)
	}
	if err := checkShape(d); err != nil {
		return nil, err
	}
	l := newLinker(imports)
	if _, err := l.importAll(d.Dependency); err != nil {
		return nil, err
	}
	given, err := l.file("", d)
	if err != nil {
		return nil, err
	}
	resolved, err := given.resolved()
	if err != nil {
		return nil, err
	}
	want := given.Canonical()
	for _, explicit := range []bool{false, true} {
		var f *File
		text := printFile(resolved, explicit)
		if len(text) > limit.Text {
			return nil, fmt.Errorf("as text, the schema has more than %d bytes: split it with references", limit.Text)
		}
		if f, err = parseText(text, imports); err == nil && bytes.Equal(f.Canonical(), want) {
			return f, nil
		}
	}
	if err != nil {
		return nil, fmt.Errorf("the descriptor is invalid; as text: %w", err)
	}
	return nil, errors.New("the descriptor has no equal .proto text: register the .proto file instead")
}

// Imports returns the paths that the text of a .proto file imports.
func Imports(text string) ([]string, error) {
	parsed, _, err := parseSyntax(text, 0)
	if err != nil {
		return nil, err
	}
	return parsed.FileDescriptorProto().Dependency, nil
}

// Text returns the file as .proto text.
func (f *File) Text() string { return f.text }

// Serialized returns the file as a base64 FileDescriptorProto.
func (f *File) Serialized() string {
	return base64.StdEncoding.EncodeToString(marshal(protodesc.ToFileDescriptorProto(f.descriptor)))
}

// DescriptorSet returns the file, under the given name, and all its imports as a FileDescriptorSet.
func (f *File) DescriptorSet(name string) []byte {
	var set descriptorpb.FileDescriptorSet
	seen := map[string]bool{}
	var add func(protoreflect.FileDescriptor)
	add = func(d protoreflect.FileDescriptor) {
		for i := range d.Imports().Len() {
			if imported := d.Imports().Get(i); !seen[imported.Path()] {
				seen[imported.Path()] = true
				add(imported.FileDescriptor)
			}
		}
		set.File = append(set.File, protodesc.ToFileDescriptorProto(d))
	}
	add(f.descriptor)
	set.File[len(set.File)-1].Name = &name
	return marshal(&set)
}

func marshal(m proto.Message) []byte {
	b, _ := proto.MarshalOptions{Deterministic: true, AllowPartial: true}.Marshal(m) // descriptors are proto2: any string is valid
	return b
}

// resolved returns the file's descriptor with its custom options decoded.
func (f *File) resolved() (*descriptorpb.FileDescriptorProto, error) {
	raw, d := marshal(protodesc.ToFileDescriptorProto(f.descriptor)), &descriptorpb.FileDescriptorProto{}
	if err := newBudget(len(raw)).unmarshal(raw, d, f.types); err != nil {
		return nil, fmt.Errorf("a custom option is invalid: %w", err)
	}
	return d, nil
}
