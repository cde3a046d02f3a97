package schema

import (
	"fmt"
	"slices"
	"strings"

	"github.com/streambus/streambus/wire/schema/compat"
)

// Level is a compatibility level, spelled as in the REST API.
type Level string

// Backward means that the new schema can read data of the latest version, Forward the reverse, and Full both. The
// transitive levels compare with every version.
const (
	None               Level = "NONE"
	Backward           Level = "BACKWARD"
	BackwardTransitive Level = "BACKWARD_TRANSITIVE"
	Forward            Level = "FORWARD"
	ForwardTransitive  Level = "FORWARD_TRANSITIVE"
	Full               Level = "FULL"
	FullTransitive     Level = "FULL_TRANSITIVE"
)

// ParseLevel returns the level with the given name, in any case.
func ParseLevel(name string) (Level, error) {
	switch l := Level(strings.ToUpper(name)); l {
	case None, Backward, BackwardTransitive, Forward, ForwardTransitive, Full, FullTransitive:
		return l, nil
	}
	return "", fmt.Errorf("unknown compatibility level %.40q: use NONE, BACKWARD, FORWARD, FULL, BACKWARD_TRANSITIVE, "+
		"FORWARD_TRANSITIVE or FULL_TRANSITIVE", name)
}

// Transitive reports whether the level compares with every earlier version rather than the latest.
func (l Level) Transitive() bool { return strings.HasSuffix(string(l), "_TRANSITIVE") }

// Policy is a compatibility policy, spelled as in the REST API. It affects only JSON Schema. The empty policy is Strict.
type Policy string

// Sound accepts a change only if the reader provably accepts every document of the writer. Strict makes the assumptions
// of Confluent's registry: it ignores "format", takes the branches of a oneOf not to overlap, and lets a default stand in
// for a required property. Under Lenient, producers are also assumed to write only the properties that their schema
// declares, so optional properties can be added and removed.
const (
	Sound   Policy = "SOUND"
	Strict  Policy = "STRICT"
	Lenient Policy = "LENIENT"
)

// Reason is one conflict with an earlier version: its path, the conflict and a remedy.
type Reason = compat.Reason

// Version is a registered version of a subject.
type Version struct {
	Number int
	Schema *Schema
}

// stepsPerVersion extends the budget of a check, so that a long history of ordinary schemas does not exhaust it.
const stepsPerVersion = 1 << 15

// Check returns why s cannot follow the earlier versions, which are given oldest first, or nothing if it can. It reports
// the conflicts with the latest version that has any. A check that exceeds its budget fails.
func (s *Schema) Check(level Level, policy Policy, earlier []Version) []Reason {
	if !level.Transitive() {
		earlier = earlier[max(len(earlier)-1, 0):]
	}
	base := Level(strings.TrimSuffix(string(level), "_TRANSITIVE"))
	c := &compat.Check{Relaxed: policy != Sound, Lenient: policy == Lenient}
	for _, v := range slices.Backward(earlier) {
		c.Spend(-stepsPerVersion)
		var reasons []Reason
		if base == Backward || base == Full {
			c.Forward = false
			reasons = s.reads(c, v.Schema)
		}
		if (base == Forward || base == Full) && !c.Exhausted() {
			c.Forward = true
			reasons = c.Add(reasons, "", v.Schema.reads(c, s))
		}
		if c.Exhausted() {
			reasons = c.Fail("TOO_COMPLEX", "the schemas are too complex to compare",
				"simplify the schema, or use a level that is not transitive, or NONE")
		}
		for i := range reasons {
			reasons[i].Version = v.Number
		}
		if len(reasons) > 0 {
			return reasons
		}
	}
	return nil
}

func (s *Schema) reads(c *compat.Check, writer *Schema) []Reason {
	if s.kind != writer.kind {
		return c.Fail("SCHEMA_TYPE_CHANGED", c.Changed("the format", s.kind, writer.kind),
			"use a new subject, or the compatibility level NONE")
	}
	return s.format.reads(c, writer.format)
}
