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
	allowed map[string][]string // directory, or "*" -> directories it may import; "test:DIR" in tests only
	only    map[string][]string // third-party path -> directories that may import it; "test" means any test
	layers  map[string][]string // directory -> its folders, from the lowest
	pure    map[string][]string // directory -> its pure packages
	helpers map[string][]string // directory -> its folders of test helpers
}

// ParsePolicy parses the format described in policy.txt.
func ParsePolicy(text string) (*Policy, error) {
	type rules = map[string][]string
	p := &Policy{allowed: rules{}, only: rules{}, layers: rules{}, pure: rules{}, helpers: rules{}}
	byKeyword := map[string]rules{"only": p.only, "layers": p.layers, "pure": p.pure, "helpers": p.helpers}
	for i, line := range strings.Split(text, "\n") {
		line, _, _ = strings.Cut(line, "#")
		line = strings.TrimSpace(line)
		if line == "" {
			continue
		}

		into, rule, separator := p.allowed, line, "->"
		if keyword, rest, _ := strings.Cut(line, " "); byKeyword[keyword] != nil {
			into, rule, separator = byKeyword[keyword], rest, ":"
		}
		left, right, ok := strings.Cut(rule, separator)
		subjects := strings.Fields(left)
		if !ok || len(subjects) == 0 {
			return nil, fmt.Errorf("policy line %d: want DIR -> DIR... or KEYWORD DIR : NAME...: %q", i+1, line)
		}

		for _, subject := range subjects {
			if into[subject] != nil {
				return nil, fmt.Errorf("policy line %d: %s already has such a rule", i+1, subject)
			}
			into[subject] = append([]string{}, strings.Fields(right)...)
		}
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
	dir := path.Dir(rel)
	test := strings.HasSuffix(rel, "_test.go") || strings.Contains(rel, "/testdata/") || p.isHelper(dir)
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
	inside, ours := strings.CutPrefix(imported, Module+"/")
	if !ours {
		module, dirs := longest(p.only, imported)
		if dirs == nil || slices.ContainsFunc(dirs, func(r string) bool { return (r == "test" && test) || under(dir, r) }) {
			return ""
		}
		return fmt.Sprintf("%s may be imported only in %v", module, dirs)
	}

	ruleDir, rule := longest(p.allowed, dir)
	common := allows(p.allowed["*"], inside, test)
	switch {
	case rule == nil:
		return "tools/layers/policy.txt has no rule for " + dir
	case !under(inside, ruleDir) && !common && !allows(rule, inside, test):
		return fmt.Sprintf("%s may import %v only", ruleDir, rule)
	case test:
		return ""
	case p.isHelper(inside):
		return "only tests may import a test helper"
	case p.isPure(dir) && !p.isPure(inside) && !common:
		return "a pure package may import only pure packages"
	}
	return p.importsUpward(dir, inside)
}

// allows reports whether the right side of a `->` rule includes a package.
func allows(rule []string, imported string, test bool) bool {
	return slices.ContainsFunc(rule, func(dir string) bool {
		dir, testOnly := strings.CutPrefix(dir, "test:")
		return (test || !testOnly) && under(imported, dir)
	})
}

func (p *Policy) isHelper(pkg string) bool {
	return slices.ContainsFunc(joined(p.helpers), func(dir string) bool { return under(pkg, dir) })
}

func (p *Policy) isPure(pkg string) bool { return slices.Contains(joined(p.pure), pkg) }

// joined returns the paths that rules of the form `DIR : A B...` name.
func joined(rules map[string][]string) (paths []string) {
	for dir, names := range rules {
		for _, name := range names {
			paths = append(paths, path.Join(dir, name))
		}
	}
	return paths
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
