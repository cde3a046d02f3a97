package script

import (
	"regexp"
	"slices"

	"go.starlark.net/resolve"
	"go.starlark.net/syntax"

	"github.com/streambus/streambus/loadscript/internal/plan"
)

// scalarGenerators are the members of gen whose values a script may mistake for a condition.
var scalarGenerators = append(plan.ValueKinds(plan.Scalar), "shared")

// generatorVariables holds, for the binding of each variable that only ever holds a generator, the member of gen that
// made it.
type generatorVariables map[any]string

// findGeneratorVariables needs a resolved file.
func findGeneratorVariables(file *syntax.File) generatorVariables {
	found, others := generatorVariables{}, map[any]bool{}
	exclude := func(n syntax.Node) bool {
		if id, ok := n.(*syntax.Ident); ok {
			others[id.Binding] = true
		}
		return true
	}
	syntax.Walk(file, func(n syntax.Node) bool {
		switch n := n.(type) {
		case *syntax.AssignStmt:
			if id, ok := n.LHS.(*syntax.Ident); ok && genMember(n.RHS) != "" {
				found[id.Binding] = genMember(n.RHS)
			} else {
				syntax.Walk(n.LHS, exclude)
			}
		case *syntax.ForStmt:
			syntax.Walk(n.Vars, exclude)
		case *syntax.DefStmt:
			for _, param := range n.Params {
				syntax.Walk(param, exclude)
			}
		}
		return true
	})
	for binding := range others {
		delete(found, binding)
	}
	return found
}

// genMember returns "int" for gen.int(…), and "" for an expression that is no such call.
func genMember(e syntax.Expr) string {
	if call, ok := e.(*syntax.CallExpr); ok {
		if dot, ok := call.Fn.(*syntax.DotExpr); ok && isBuiltin(dot.X, "gen") {
			return dot.Name.Name
		}
	}
	return ""
}

// isBuiltin reports whether e is one of the names, and the script has not redefined it.
func isBuiltin(e syntax.Expr, names ...string) bool {
	id, ok := e.(*syntax.Ident)
	if !ok || !slices.Contains(names, id.Name) {
		return false
	}
	b, ok := id.Binding.(*resolve.Binding)
	return ok && (b.Scope == resolve.Predeclared || b.Scope == resolve.Universal)
}

// member returns the member of gen that made the value of e, or "". A field counts as shared, which it is.
func (g generatorVariables) member(e syntax.Expr) string {
	switch e := e.(type) {
	case *syntax.Ident:
		return g[e.Binding]
	case *syntax.ParenExpr:
		return g.member(e.X)
	case *syntax.IndexExpr:
		if g.member(e.X) != "" {
			return "shared"
		}
	}
	return genMember(e)
}

// reportGeneratorConditions rejects each generator that is a condition, or is compared with a constant. Starlark would
// silently take the same branch for all records, and gives a value no way to fail there.
func (s *session) reportGeneratorConditions(src *source) {
	variables := findGeneratorVariables(src.file)
	check := func(e syntax.Expr) {
		if !slices.Contains(scalarGenerators, variables.member(e)) {
			return
		}
		d := Diagnostic{Example: `gen.pick({"yes": 70, "no": 30})`, Message: "a generator has no value before the run, " +
			"so this condition is the same for every record: choose with gen.pick, or compute the values in gen.custom"}
		s.sources.locate(&d, src.node(e))
		s.diags.report(d)
	}
	isConstant := func(e syntax.Expr) bool {
		_, literal := e.(*syntax.Literal)
		return literal || isBuiltin(e, "True", "False")
	}
	syntax.Walk(src.file, func(n syntax.Node) bool {
		switch n := n.(type) {
		case *syntax.IfStmt:
			check(n.Cond)
		case *syntax.CondExpr:
			check(n.Cond)
		case *syntax.UnaryExpr:
			if n.Op == syntax.NOT {
				check(n.X)
			}
		case *syntax.BinaryExpr:
			compares := n.Op == syntax.EQL || n.Op == syntax.NEQ
			if compares && isConstant(n.Y) {
				check(n.X)
			} else if compares && isConstant(n.X) {
				check(n.Y)
			}
		}
		return true
	})
}

// strayPlaceholder matches a built-in placeholder in a constant, with one pair of braces or two.
var strayPlaceholder = regexp.MustCompile(`\{\{?\s*(seq|uuid|now)\s*\}\}?`)

// noteStrayPlaceholders warns about a placeholder that no template replaces.
func (c *call) noteStrayPlaceholders(record []*plan.Value) {
	for _, root := range record {
		root.Walk(func(v *plan.Value) {
			if m := strayPlaceholder.FindStringSubmatch(v.Text); m != nil {
				c.s.note(c.pos, m[0]+` is sent as it is written: for a generated value, write gen.template("{{`+m[1]+`}}")`)
			}
		})
	}
}
