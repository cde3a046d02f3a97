package proto

import (
	"embed"
	"fmt"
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
