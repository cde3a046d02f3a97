package layers

import (
	"fmt"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// Module is the path of this module.
const Module = "github.com/streambus/streambus"

// Policy is a parsed policy.txt.
type Policy struct {
	allowed map[string][]string // directory, or "*" -> directories it may import; "test:DIR" in test files only
	only    map[string][]string // third-party path -> directories that may import it; "test" means any test file
	layers  map[string][]string // directory -> its folders, from the lowest
}

// ParsePolicy parses the format described in policy.txt.
func ParsePolicy(text string) (*Policy, error) {
	p := &Policy{allowed: map[string][]string{}, only: map[string][]string{}, layers: map[string][]string{}}
	for i, line := range strings.Split(text, "\n") {
		line, _, _ = strings.Cut(line, "#")
		line = strings.TrimSpace(line)
		if line == "" {
			continue
		}
		into, sep := p.allowed, "->"
		if rest, ok := strings.CutPrefix(line, "only "); ok {
			line, into, sep = rest, p.only, ":"
		} else if rest, ok := strings.CutPrefix(line, "layers "); ok {
			line, into, sep = rest, p.layers, ":"
		}
		left, right, ok := strings.Cut(line, sep)
		if left = strings.TrimSpace(left); !ok || left == "" || into[left] != nil {
			return nil, fmt.Errorf("policy line %d: want DIR -> DIR..., layers DIR : A B... or only MODULE : DIR..., once each: %q", i+1, line)
		}
		into[left] = append([]string{}, strings.Fields(right)...)
	}
	return p, nil
}

// Check returns the forbidden imports in the Go files under root, each with position and reason.
func (p *Policy) Check(root string) (violations []string, files int, err error) {
	err = filepath.WalkDir(root, func(name string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() {
			if base := d.Name(); name != root && (strings.HasPrefix(base, ".") || base == "node_modules" || base == "bin") {
				return filepath.SkipDir
			}
			return nil
		}
		if !strings.HasSuffix(name, ".go") {
			return nil
		}
		files++
		src, err := os.ReadFile(name)
		if err != nil {
			return err
		}
		rel, err := filepath.Rel(root, name)
		if err != nil {
			return err
		}
		v, err := p.checkFile(filepath.ToSlash(rel), src)
		violations = append(violations, v...)
		return err
	})
	slices.Sort(violations)
	return violations, files, err
}

func (p *Policy) checkFile(rel string, src []byte) (violations []string, err error) {
	set := token.NewFileSet()
	f, err := parser.ParseFile(set, rel, src, parser.ImportsOnly)
	if err != nil {
		return nil, err
	}
	dir, test := path.Dir(rel), strings.HasSuffix(rel, "_test.go") || strings.Contains(rel, "/testdata/")
	for _, spec := range f.Imports {
		imported, err := strconv.Unquote(spec.Path.Value)
		if err != nil {
			return nil, err
		}
		if why := p.forbids(dir, test, imported); why != "" {
			violations = append(violations, fmt.Sprintf("%s: imports %s: %s", set.Position(spec.Pos()), imported, why))
		}
	}
	return violations, nil
}

// forbids returns the reason why a file in dir may not import a path, or "" if it may.
func (p *Policy) forbids(dir string, test bool, imported string) string {
	if inside, ok := strings.CutPrefix(imported, Module+"/"); ok {
		if why := p.importsUpward(dir, inside); why != "" && !test {
			return why
		}
		ruleDir, rule := longest(p.allowed, dir)
		if rule == nil {
			return "tools/layers/policy.txt has no rule for " + dir
		}
		if under(inside, ruleDir) || slices.ContainsFunc(slices.Concat(rule, p.allowed["*"]), func(r string) bool {
			r, testOnly := strings.CutPrefix(r, "test:")
			return (test || !testOnly) && under(inside, r)
		}) {
			return ""
		}
		return fmt.Sprintf("%s may import %v only", ruleDir, rule)
	}
	module, dirs := longest(p.only, imported)
	if dirs == nil || slices.ContainsFunc(dirs, func(r string) bool { return r == "test" && test || under(dir, r) }) {
		return ""
	}
	return fmt.Sprintf("%s may be imported only in %v", module, dirs)
}

// importsUpward returns the reason why an import violates the order of the layers, or "".
func (p *Policy) importsUpward(dir, imported string) string {
	root, order := longest(p.layers, dir)
	if order == nil || !under(imported, root) {
		return ""
	}
	layerOf := func(name string) int {
		return slices.IndexFunc(order, func(folder string) bool { return under(name, root+"/"+folder) })
	}
	switch from, to := layerOf(dir), layerOf(imported); {
	case from < 0 || to < 0:
		return fmt.Sprintf("add the new folder to the layers of %s in tools/layers/policy.txt", root)
	case to > from:
		return fmt.Sprintf("the layer %s is below %s", order[from], order[to])
	}
	return ""
}

// longest returns the rule with the longest path that contains name.
func longest(rules map[string][]string, name string) (key string, rule []string) {
	for k, r := range rules {
		if under(name, k) && len(k) > len(key) {
			key, rule = k, r
		}
	}
	return key, rule
}

func under(name, dir string) bool { return name == dir || strings.HasPrefix(name, dir+"/") }
