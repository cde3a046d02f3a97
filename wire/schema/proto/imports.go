package proto

import (
	"embed"
	"fmt"
	"io/fs"
	"strings"
	"sync"

	"github.com/bufbuild/protocompile"
	"github.com/bufbuild/protocompile/linker"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"
)

// builtinText holds the imports that serializers do not register, apart from those under google/protobuf.
//
//go:embed builtin/google builtin/confluent
var builtinText embed.FS

// builtinFiles caches the compiled builtinText by path.
var builtinFiles sync.Map

var standardImports = protocompile.WithStandardImports(protocompile.CompositeResolver{})

// builtin returns the descriptor of a built-in import, or nil.
func builtin(path string) protoreflect.FileDescriptor {
	if found, err := standardImports.FindFileByPath(path); err == nil {
		return found.Desc
	}
	if f, ok := builtinFiles.Load(path); ok {
		return f.(*File).descriptor
	}
	text, err := builtinText.ReadFile("builtin/" + path)
	if err != nil {
		return nil
	}
	f, err := parseText(string(text), nil)
	if err != nil {
		panic(fmt.Sprintf("proto: built-in import %s: %v", path, err))
	}
	builtinFiles.Store(path, f)
	return f.descriptor
}

// wellKnownTypes maps the full names of the built-in messages and enums to the paths that declare them.
var wellKnownTypes = sync.OnceValue(func() map[string]string {
	var paths []string
	for name := range strings.FieldsSeq("any api descriptor duration empty field_mask source_context struct timestamp type wrappers") {
		paths = append(paths, "google/protobuf/"+name+".proto")
	}
	embedded, _ := fs.Glob(builtinText, "builtin/*/type/*.proto") // the pattern is valid
	types := map[string]string{}
	for _, path := range append(paths, embedded...) {
		path = strings.TrimPrefix(path, "builtin/")
		d := builtin(path)
		for i := range d.Messages().Len() {
			types[string(d.Messages().Get(i).FullName())] = path
		}
		for i := range d.Enums().Len() {
			types[string(d.Enums().Get(i).FullName())] = path
		}
	}
	return types
})

// IsBuiltin reports whether a schema can import path without a reference.
func IsBuiltin(path string) bool { return builtin(path) != nil }

// fileLinker links one file with its imports. Each import is linked again under the path that names it, so the whole
// tree sees one version of every path.
type fileLinker struct {
	given    map[string]*File
	linked   map[string]linker.File // nil while a file's own imports are being linked
	registry *protoregistry.Files
}

func newLinker(given map[string]*File) *fileLinker {
	return &fileLinker{given, map[string]linker.File{}, &protoregistry.Files{}}
}

func (l *fileLinker) importAll(d *descriptorpb.FileDescriptorProto) (files linker.Files, err error) {
	for _, path := range d.Dependency {
		f, known := l.linked[path]
		if known && f == nil {
			return nil, fmt.Errorf("the import %.200q imports itself", path)
		}
		if !known {
			l.linked[path] = nil
			if f, err = l.link(path); err != nil {
				return nil, err
			}
			l.linked[path] = f
		}
		files = append(files, f)
	}
	return files, nil
}

func (l *fileLinker) link(path string) (linker.File, error) {
	source := builtin(path)
	// The compiler and the JSON mapping rely on the definitions under google/protobuf, so no reference replaces them.
	standard := source != nil && strings.HasPrefix(path, "google/protobuf/")
	if f := l.given[path]; f != nil && !standard {
		source = f.descriptor
	}
	if source == nil {
		return nil, fmt.Errorf("the import %.200q %w", path, ErrUnknownImport)
	}
	d := &descriptorpb.FileDescriptorProto{}
	if standard {
		for i := range source.Imports().Len() {
			d.Dependency = append(d.Dependency, source.Imports().Get(i).Path())
		}
	} else {
		d = protodesc.ToFileDescriptorProto(source)
		d.Name = &path
	}
	dependencies, err := l.importAll(d)
	if err != nil {
		return nil, err
	}
	if !standard {
		source, err = protodesc.NewFile(d, l.registry)
	}
	if err == nil {
		err = l.registry.RegisterFile(source)
	}
	if err != nil {
		return nil, fmt.Errorf("the import %.200q: %w", path, located(err))
	}
	return linker.NewFile(source, dependencies)
}

// file validates d, whose imports have been linked.
func (l *fileLinker) file(text string, d *descriptorpb.FileDescriptorProto) (*File, error) {
	d.Name, d.SourceCodeInfo = new(ownName), nil
	nameMapEntries(d.MessageType)
	descriptor, err := protodesc.NewFile(d, l.registry)
	if err == nil {
		err = l.registry.RegisterFile(descriptor)
	}
	if err != nil {
		return nil, located(err)
	}
	f := &File{text: text, descriptor: descriptor, types: dynamicpb.NewTypes(l.registry)}
	_, err = f.resolved()
	return f, err
}

// nameMapEntries gives the entry of each map the name that protoc derives from the field. Confluent's Java client spells
// the entries out under other names, such as tagsEntry, when it prints a descriptor that it has built itself.
func nameMapEntries(messages []*descriptorpb.DescriptorProto) {
	for _, m := range messages {
		entries := map[string]*descriptorpb.DescriptorProto{}
		for _, nested := range m.NestedType {
			if nested.GetOptions().GetMapEntry() {
				entries[nested.GetName()] = nested
			}
		}
		for _, f := range m.Field {
			at := strings.LastIndexByte(f.GetTypeName(), '.') + 1
			scope, name := f.GetTypeName()[:at], f.GetTypeName()[at:]
			if entry := entries[name]; entry != nil && (scope == "" || strings.HasSuffix("."+scope, "."+m.GetName()+".")) {
				entry.Name = new(camelCase("_"+f.GetName()) + "Entry")
				f.TypeName = new(scope + entry.GetName())
			}
		}
		nameMapEntries(m.NestedType)
	}
}
