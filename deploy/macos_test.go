package deploy

import (
	"bytes"
	"encoding/json"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/streambus/streambus/tools/testenv"
)

// What is released for macOS passes the type checker there. That takes seconds, where a cross-compilation with an empty
// build cache takes minutes; `make test-portable` does that.
func TestTypesForMacOS(t *testing.T) {
	testenv.Slow(t)
	const broken = "./testdata/linuxonly"
	errs := typeErrors(t, "../broker/cmd/streambus", "../broker/brokertest", "../loadscript/cmd/loadscript", broken)
	detected := false
	for _, err := range errs {
		if strings.Contains(err.Error(), "linuxonly.go") {
			detected = true
		} else {
			t.Error(err)
		}
	}
	if !detected {
		t.Errorf("%s passes", broken)
	}
}

// typeErrors type-checks packages and their dependencies for macOS. It skips the function bodies of other modules.
func typeErrors(t *testing.T, patterns ...string) (errs []error) {
	list := exec.CommandContext(t.Context(), "go", append([]string{"list", "-deps", "-json"}, patterns...)...)
	list.Env, list.Stderr = append(os.Environ(), "GOOS=darwin", "GOARCH=arm64", "CGO_ENABLED=0"), t.Output()
	out, err := list.Output()
	if err != nil {
		t.Fatalf("go list: %v", err)
	}
	positions, checked := token.NewFileSet(), map[string]*types.Package{}
	for decoder := json.NewDecoder(bytes.NewReader(out)); decoder.More(); { // dependencies come first
		var p struct {
			ImportPath, Dir string
			GoFiles         []string
			ImportMap       map[string]string
			Module          struct{ Main bool }
		}
		if err := decoder.Decode(&p); err != nil {
			t.Fatal(err)
		}
		var files []*ast.File
		for _, name := range p.GoFiles {
			file, err := parser.ParseFile(positions, filepath.Join(p.Dir, name), nil, parser.SkipObjectResolution)
			if err != nil {
				t.Fatal(err)
			}
			files = append(files, file)
		}
		config := types.Config{Importer: imports{checked, p.ImportMap}, IgnoreFuncBodies: !p.Module.Main,
			Error: func(err error) { errs = append(errs, err) }}
		checked[p.ImportPath], _ = config.Check(p.ImportPath, positions, files, nil) // Error has had the errors
	}
	return errs
}

// imports resolves one package's imports.
type imports struct {
	checked  map[string]*types.Package
	vendored map[string]string
}

func (i imports) Import(path string) (*types.Package, error) {
	if path == "unsafe" {
		return types.Unsafe, nil
	}
	if vendored, ok := i.vendored[path]; ok {
		path = vendored
	}
	return i.checked[path], nil
}
