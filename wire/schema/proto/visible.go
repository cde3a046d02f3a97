package proto

import (
	"github.com/bufbuild/protocompile/linker"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// visibleFiles holds the imports that the compiler gets, by path. The compiler indexes every declaration in them for each
// file that it compiles, so it gets no indirect import that the file cannot use. The fileLinker's registry still finds
// the names that clash with those.
type visibleFiles map[string]linker.File

// of returns the compiler's form of linked imports.
func (v visibleFiles) of(imports []protoreflect.FileDescriptor) (files linker.Files, _ error) {
	for _, d := range imports {
		if v[d.Path()] == nil {
			f := newVisibleFile(d)
			dependencies, err := v.of(importsOf(f))
			if err != nil {
				return nil, err
			}
			for i, dependency := range dependencies {
				f.imports.list[i].FileDescriptor = dependency
			}
			if v[d.Path()], err = linker.NewFile(f, dependencies); err != nil {
				return nil, err
			}
		}
		files = append(files, v[d.Path()])
	}
	return files, nil
}

// visibleFile is a file with its public imports only. One that declares extensions keeps all, because the compiler looks
// for the extended messages.
type visibleFile struct {
	protoreflect.FileDescriptor
	imports fileImports
}

func newVisibleFile(d protoreflect.FileDescriptor) *visibleFile {
	f, extends := &visibleFile{d, fileImports{FileImports: d.Imports()}}, countExtensions(d) > 0
	for i := range d.Imports().Len() {
		if one := d.Imports().Get(i); one.IsPublic || extends {
			f.imports.list = append(f.imports.list, one)
		}
	}
	return f
}

func (f *visibleFile) Imports() protoreflect.FileImports { return f.imports }

type fileImports struct {
	protoreflect.FileImports // only for its unexported method
	list                     []protoreflect.FileImport
}

func (f fileImports) Len() int                          { return len(f.list) }
func (f fileImports) Get(i int) protoreflect.FileImport { return f.list[i] }
