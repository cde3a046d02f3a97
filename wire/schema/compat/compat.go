// Package compat holds what the compatibility checks of all schema formats share: the reasons for a refusal, and the
// budget of a check. Package schema runs the checks.
package compat

import (
	"cmp"
	"fmt"
	"strings"
)

// Reason is one conflict between a new schema and an earlier version.
type Reason struct {
	Code     string // the kind of conflict, such as TYPE_MISMATCH
	Version  int    // the earlier version
	Forward  bool   // the earlier version cannot read new data; otherwise the new schema cannot read earlier data
	Path     string // where in the schema, such as /lines/items/sku
	Conflict string
	Remedy   string
}

// String returns the reason as one line.
func (r Reason) String() string {
	direction := "the new schema cannot read data of version %d"
	if r.Forward {
		direction = "version %d cannot read data of the new schema"
	}
	return fmt.Sprintf("%s: %s, so "+direction+"; %s (%s)", cmp.Or(r.Path, "/"), r.Conflict, r.Version, r.Remedy, r.Code)
}

// MaxReasons is the most reasons that a check reports.
const MaxReasons = 20

// MemoSteps is the charge for remembering a result. It makes the budget bound the memory of a check too.
const MemoSteps = 16

const (
	maxSteps = 4 << 20
	maxDepth = 1000 // named types can form a chain that is much longer than a schema's nesting
	maxPath  = 300
)

// Check is the state of one compatibility check, which can cover many pairs of a reader's and a writer's schema.
type Check struct {
	Forward bool // the reader is the earlier version

	// Without these, a check of JSON Schemas accepts only what it can prove.
	Relaxed bool // it makes the assumptions of Confluent's registry, which jsonschema.Schema.Reads lists
	Lenient bool // it also assumes that a writer writes only the properties that it declares

	steps, depth int
}

// Spend charges n steps and reports whether the budget covers them.
func (c *Check) Spend(n int) bool {
	c.steps += n
	return c.steps <= maxSteps
}

// Exhausted reports whether the check ran out of budget. Its result is then meaningless.
func (c *Check) Exhausted() bool { return c.steps > maxSteps }

// Enter charges n steps for a recursive call and reports whether it may go on. If so, the caller must call Leave.
func (c *Check) Enter(n int) bool {
	if c.depth >= maxDepth {
		c.steps = maxSteps + 1
	}
	if !c.Spend(n) {
		return false
	}
	c.depth++
	return true
}

// Leave ends a call that Enter allowed.
func (c *Check) Leave() { c.depth-- }

// Pick returns the text for the check's direction.
func (c *Check) Pick(backward, forward string) string {
	if c.Forward {
		return forward
	}
	return backward
}

// Changed describes a difference between the reader and the writer as a change from the earlier version to the new one.
func (c *Check) Changed(what string, reader, writer any) string {
	if c.Forward {
		reader, writer = writer, reader
	}
	return fmt.Sprintf("%s changed from %.100s to %.100s", what, fmt.Sprint(writer), fmt.Sprint(reader))
}

// Fail returns one reason at the current place.
func (c *Check) Fail(code, conflict, remedy string) []Reason {
	c.Spend(16)
	return []Reason{{Code: code, Forward: c.Forward, Conflict: conflict, Remedy: remedy}}
}

// Add appends to dst the reasons that were found one step further into the schema. An empty step is the same place.
func (c *Check) Add(dst []Reason, step string, found []Reason) []Reason {
	for _, r := range found[:min(len(found), max(MaxReasons-len(dst), 0))] {
		c.Spend(16)
		switch {
		case step == "" || strings.HasPrefix(r.Path, "…"):
		case len(r.Path) > maxPath:
			r.Path = "…" + r.Path
		default:
			r.Path = fmt.Sprintf("/%.100s%s", step, r.Path)
		}
		dst = append(dst, r)
	}
	return dst
}
