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

// Every package passes the type checker for macOS, with its in-process tests. That takes seconds, where go vet must first
// cross-compile for minutes; `make test-portable` does that.
func TestTypesForMacOS(t *testing.T) {
	testenv.Costly(t)
	const broken = "./testdata/linuxonly"
	errs := typeErrors(t, "../...", broken)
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

// typeErrors type-checks packages, their tests and their dependencies for macOS. It skips the function bodies of
// dependencies.
func typeErrors(t *testing.T, patterns ...string) (errs []error) {
	list := exec.CommandContext(t.Context(), "go", "list", "-deps", "-test", "-json=ImportPath,Dir,GoFiles,ImportMap,DepOnly")
	list.Args = append(list.Args, patterns...)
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
			DepOnly         bool
		}
		if err := decoder.Decode(&p); err != nil {
			t.Fatal(err)
		}
		if strings.HasSuffix(p.ImportPath, ".test") { // the generated main package of a test
			continue
		}

		var files []*ast.File
		for _, name := range p.GoFiles {
			file, err := parser.ParseFile(positions, filepath.Join(p.Dir, name), nil, parser.SkipObjectResolution)
			if err != nil {
				t.Fatal(err)
			}
			files = append(files, file)
		}
		config := types.Config{Importer: imports{checked, p.ImportMap}, IgnoreFuncBodies: p.DepOnly,
			Error: func(err error) { errs = append(errs, err) }}
		path, _, _ := strings.Cut(p.ImportPath, " ")                         // a package that is built for a test is listed as "p [q.test]"
		checked[p.ImportPath], _ = config.Check(path, positions, files, nil) // Error has had the errors
	}
	return errs
}

// imports resolves one package's imports.
type imports struct {
	checked map[string]*types.Package
	renamed map[string]string // vendored packages, and those built for a test
}

func (i imports) Import(path string) (*types.Package, error) {
	if path == "unsafe" {
		return types.Unsafe, nil
	}
	if renamed, ok := i.renamed[path]; ok {
		path = renamed
	}
	return i.checked[path], nil
}
