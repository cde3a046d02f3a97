package planted

import (
	"path"
	"strings"
)

// guard is a condition that keeps the product from deleting, truncating or expiring something, with the test in which
// it must refuse.
type guard struct {
	bug    string // what happens without it
	test   string // "TestName" in the guard's own package, or "directory.TestName"
	change change
}

// change is an edit of an unnamed file. Its constructors take an expression that occurs once in the file, or text that
// does, with the expression between « and ».
type change struct{ old, new string }

// always makes a condition true.
func always(text string) change {
	return rewrite(text, func(condition string) string { return "(true || (" + condition + "))" })
}

// never makes a condition false.
func never(text string) change {
	return rewrite(text, func(condition string) string { return "(false && (" + condition + "))" })
}

// replace replaces an expression with another.
func replace(text, with string) change {
	return rewrite(text, func(string) string { return with })
}

func rewrite(text string, f func(expression string) string) change {
	before, rest, marked := strings.Cut(text, "«")
	if !marked {
		return change{text, f(text)}
	}
	expression, after, _ := strings.Cut(rest, "»")
	return change{before + expression + after, before + f(expression) + after}
}

// guardsOf returns a plan for each guard of a file.
func guardsOf(file string, guards ...guard) (plans []plan) {
	for _, g := range guards {
		pkg, name, elsewhere := strings.Cut(g.test, ".")
		if !elsewhere {
			pkg, name = path.Dir(file), g.test
		}
		plans = append(plans, plan{unit(pkg, name), []bug{{g.bug, []edit{{file, g.change.old, g.change.new}}}}})
	}
	return plans
}
