package proto

import (
	"iter"
	"slices"
	"sync"
	"weak"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"
)

// source is what importers need of a file. A linked descriptor depends on the path that the importer gives it, and on the
// importer's version of each file below it. Importers that agree on those share one, for as long as any of them exists.
type source struct {
	descriptor   []byte   // a FileDescriptorProto
	dependencies []string // the paths that it imports
	sharedBytes  int64    // ImportCost without each importer's own index of the names; 0 for a built-in file

	mu     sync.Mutex
	linked []weak.Pointer[linkedImport]
}

// linkedImport is a source that is linked under one path, with one version of each of its imports.
type linkedImport struct {
	protoreflect.FileDescriptor
	source *source
}

func newSource(text string, file protoreflect.FileDescriptor) *source {
	d := protodesc.ToFileDescriptorProto(file)
	names := len(d.MessageType) + len(d.Service) + len(d.Extension) + countExtensions(file)
	for _, e := range d.EnumType {
		names += 1 + len(e.Value)
	}
	return &source{descriptor: marshal(d), dependencies: d.Dependency, sharedBytes: max(ImportCost(text)-indexCost*int64(names), 0)}
}

// countExtensions counts the extensions that a file or a message declares, at any depth.
func countExtensions(scope interface {
	Extensions() protoreflect.ExtensionDescriptors
	Messages() protoreflect.MessageDescriptors
}) int {
	n := scope.Extensions().Len()
	for i := range scope.Messages().Len() {
		n += countExtensions(scope.Messages().Get(i))
	}
	return n
}

// link returns the source's descriptor under a path. imports are its linked dependencies, which registry has too.
func (s *source) link(path string, imports []protoreflect.FileDescriptor, registry *protoregistry.Files) (*linkedImport, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.linked = slices.DeleteFunc(s.linked, func(p weak.Pointer[linkedImport]) bool { return p.Value() == nil })
	for _, p := range s.linked {
		if known := p.Value(); known != nil && known.Path() == path && slices.Equal(importsOf(known), imports) {
			return known, nil
		}
	}
	d := &descriptorpb.FileDescriptorProto{}
	if err := (proto.UnmarshalOptions{AllowPartial: true, Resolver: &protoregistry.Types{}}).Unmarshal(s.descriptor, d); err != nil {
		return nil, err
	}
	d.Name = &path
	descriptor, err := protodesc.NewFile(d, registry)
	if err != nil {
		return nil, err
	}
	made := &linkedImport{descriptor, s}
	s.linked = append(s.linked, weak.Make(made))
	return made, nil
}

func importsOf(d protoreflect.FileDescriptor) []protoreflect.FileDescriptor {
	imports := make([]protoreflect.FileDescriptor, d.Imports().Len())
	for i := range imports {
		imports[i] = d.Imports().Get(i).FileDescriptor
	}
	return imports
}

// AsImport returns a File that is good only as an import of other files. It holds no linked descriptors.
func (f *File) AsImport() *File { return &File{source: f.source, widest: f.widest} }

// Shared yields the linked imports, which other files may hold too: a comparable identity of each, and the part of its
// ImportCost that those files have in common. An import under several paths is one reference, and is yielded once.
func (f *File) Shared() iter.Seq2[any, int64] {
	return func(yield func(any, int64) bool) {
		if f.imports == nil { // a built-in file, or the result of AsImport
			return
		}
		seen := make(map[*source]bool, len(*f.imports))
		for _, l := range *f.imports {
			if !seen[l.source] && !yield(l, l.source.sharedBytes) {
				return
			}
			seen[l.source] = true
		}
	}
}
