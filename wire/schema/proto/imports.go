package proto

import (
	"embed"
	"fmt"
	"io/fs"
	"strings"
	"sync"

	"github.com/bufbuild/protocompile"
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

// builtin returns a built-in import, or nil. One of the compiler's own has only a descriptor.
func builtin(path string) *File {
	if found, err := standardImports.FindFileByPath(path); err == nil {
		return &File{descriptor: found.Desc}
	}
	if f, ok := builtinFiles.Load(path); ok {
		return f.(*File)
	}
	text, err := builtinText.ReadFile("builtin/" + path)
	if err != nil {
		return nil
	}
	f, err := parseText(string(text), nil)
	if err != nil {
		panic(fmt.Sprintf("proto: built-in import %s: %v", path, err))
	}
	f.source.sharedBytes = 0 // it is no reference, so no importer has counted it
	first, _ := builtinFiles.LoadOrStore(path, f)
	return first.(*File)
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
		d := builtin(path).descriptor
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

// fileLinker links one file with its imports. Each import is linked under the path that names it, so the whole tree sees
// one version of every path.
type fileLinker struct {
	given    map[string]*File
	linked   map[string]protoreflect.FileDescriptor // nil while a file's own imports are being linked
	registry *protoregistry.Files
	imports  []*linkedImport
}

func newLinker(given map[string]*File) *fileLinker {
	return &fileLinker{given: given, linked: map[string]protoreflect.FileDescriptor{}, registry: &protoregistry.Files{}}
}

func (l *fileLinker) importAll(paths []string) (files []protoreflect.FileDescriptor, err error) {
	for _, path := range paths {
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

func (l *fileLinker) link(path string) (protoreflect.FileDescriptor, error) {
	f := builtin(path)
	// The compiler and the JSON mapping rely on the definitions under google/protobuf, so no reference replaces them.
	standard := f != nil && f.source == nil
	if given := l.given[path]; given != nil && !standard {
		f = given
	}
	if f == nil {
		return nil, fmt.Errorf("the import %.200q %w", path, ErrUnknownImport)
	}
	descriptor := f.descriptor
	var paths []string
	if standard {
		for _, imported := range importsOf(descriptor) {
			paths = append(paths, imported.Path())
		}
	} else {
		paths = f.source.dependencies
	}
	dependencies, err := l.importAll(paths)
	if err != nil {
		return nil, err
	}
	if !standard {
		var linked *linkedImport
		if linked, err = f.source.link(path, dependencies, l.registry); err == nil {
			descriptor, l.imports = linked.FileDescriptor, append(l.imports, linked)
		}
	}
	if err == nil {
		err = l.registry.RegisterFile(descriptor)
	}
	if err != nil {
		return nil, fmt.Errorf("the import %.200q: %w", path, located(err))
	}
	return descriptor, nil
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
	f := &File{text: text, descriptor: descriptor, types: dynamicpb.NewTypes(l.registry), imports: new(l.imports),
		source: newSource(text, descriptor)}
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
