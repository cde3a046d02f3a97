package mask

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/streambus/streambus/loadscript/internal/records/capture"
)

// judged surveys records of the form VALUE[|KEY], and returns all that the audit says.
func judged(m *Masker, records []string) string {
	a := &Audit{Survey: true, Maskers: []*Masker{m}}
	for _, text := range records {
		value, key, _ := strings.Cut(text, "|")
		if _, err := a.Apply(m, &capture.Record{Key: expand(key), Value: expand(value)}); err != nil {
			return "refused: " + err.Error()
		}
	}
	f, err := a.Judge()
	if err != nil {
		return "refused: " + err.Error()
	}
	return fmt.Sprintf("warnings %s; %s", f.Warnings, strings.Join(f.Notes, "; "))
}

// numbered returns n records, in which # is a number from first on.
func numbered(first, n int, record string) (records []string) {
	for i := range n {
		records = append(records, strings.ReplaceAll(record, "#", fmt.Sprint(first+i)))
	}
	return records
}

func TestAnAuditRefusesOnlyWhatIsNoCoincidence(t *testing.T) {
	people := numbered(0, 100, `{"a":"Real#","b":"Washington"}`)
	inserts := numbered(0, 50, `{"before":null,"after":{"a":"Real#"},"source":{"a":"db"}}`)
	changes := append(numbered(0, 10, `{"before":{"a":"Real#"},"after":null,"source":{"a":"db"}}`), inserts...)
	for name, c := range map[string]struct {
		paths   string
		records []string
		// want is a pattern for a rule that hides data, and edit for one that does not, if that differs.
		want, edit string
	}{
		"a wrong path":     {"value.c", people, `^refused: no captured record has "value.c"`, ""},
		"an optional path": {"value.c?", people, `^refused: no captured record has`, `^warnings .no captured record has`},
		"undecodable":      {"", append(numbered(0, 1, "Real"), people...), `^refused: .*not a JSON`, `leaves 1 of 101 records`},
		"embedded":         {"value.a.b", []string{`{"a":{"b":1}}`, `{"a":"[Real]"}`}, `^refused: .*inside a string`, `missing in 1 of 2`},
		"renamed": {"", append(numbered(0, 2, `{"who":"Real#"}|k`), people...),
			`"value.a" is missing in 2 of 102 records.*: key, value.b, value.who$`, `missing in 2 of 102 records[^]]*\]; $`},
		"optional": {"value.a?", append(numbered(0, 2, `{}`), people...), `^warnings \[\]`, ""},
		"one coincidence": {"", append(numbered(0, 1, `{"a":"Washington","b":"Washington"}`), people...),
			`omits 1 of 101 records .* value.b .* --allow-copies "value.a"`, `^warnings \[\]`},
		"a placeholder": {"", append(numbered(0, 30, `{"a":"Unknown","b":"Unknown"}`), people...), `^warnings \[\]`, ""},
		"one common value": {"", append(numbered(0, 30, `{"a":"guest","b":"guest"}`), people...),
			`^refused: .* 30 of 130 records .* too many to omit`, `^warnings \[\]`},
		"a frequent copy": {"", append(numbered(0, 20, `{"a":"Real#","b":"Dr. Real#"}`), people...),
			`^refused: value.b of topic t .* "value.a" in 20 of 120 records`, `^warnings .value.b .* in 20 of 120`},
		"of a rare field": {"", append(numbered(0, 5, `{"a":"Real#"}|Real#`), numbered(0, 100, `{"a":null}|k`)...),
			`^refused: key .* 5 of 5 records`, `^warnings .key`},
		"of one customer":   {"", numbered(0, 2, `{"a":"Real"}|Real`), `^refused: key`, `^warnings .key`},
		"of a short number": {"", numbered(4711, 10, `{"a":#}|#`), `^refused: key`, `^warnings .key`},
		"equal by chance":   {"", numbered(4711, 10, "{\"a\":#}|\x00\x00\x12\x67"), `^warnings \[\]`, ""},
		"two counters":      {"", append(numbered(1000, 50, `{"a":#}`), numbered(1000, 50, `{"a":1,"b":#}`)...), `^warnings \[\]`, ""},
		"one address":       {"", append(numbered(0, 1, `{"a":"$","b":"to $"}`), people...), `^refused: .*value.b has a copy`, `coincidences: .* value.b`},
		"in another record": {"", []string{`{"a":"$"}`, `{"a":"x","b":"/?u=Ada%40real.test&v"}`}, `^refused: value.b .* e-mail`, `^warnings \[\]`},
		"another address":   {"", []string{`{"a":"$","b":"shop@real.test"}`}, `^warnings \[\]`, ""},
		"change events":     {"value.before.a value.after.a", changes, `^warnings \[\]; unmasked in topic t: value.source.a$`, `^warnings \[\]`},
		"only inserts":      {"value.before.a value.after.a", inserts, `^warnings ."value.before.a" replaces nothing`, ""},
		"deleted rows":      {"value.after.a", changes, `^refused: value.before.a .* 10 of 10 distinct`, `^warnings \[\]`},
		"IDs as names":      {"", numbered(1000, 3, `{"a":1,"m":{"Real#":{"n":1},"$":2}}`), `: value.m.\*, value.m.\*.n$`, `^warnings \[\]`},
		"too many names":    {"", numbered(0, 2*maxChildren, `{"a":1,"b":1,"m":{"Real#":1}}`), `: value.b, value.m.\*$`, `^warnings \[\]`},
	} {
		// The verdict does not depend on the order of the records.
		records := slices.Clone(c.records)
		for _, edit := range []bool{false, false, true} {
			slices.Reverse(records)
			o, want := masker(t, cmp.Or(c.paths, "value.a")).opts, c.want
			for i := range o.Rules {
				o.Rules[i].Deferred, o.Rules[i].Edit = edit, edit
			}
			if edit {
				want = cmp.Or(c.edit, want)
			}
			got := judged(New(o), records)
			if !regexp.MustCompile(want).MatchString(got) || strings.Contains(strings.ToLower(got), "real") {
				t.Errorf("%s, edit %t: got %s", name, edit, got)
			}
			AllowCopies(o.Rules, []string{o.Rules[0].Name})
			if allowed := judged(New(o), records); (strings.Contains(got, "copies") || strings.Contains(got, "repeats")) &&
				!strings.HasPrefix(allowed, "warnings []") {
				t.Errorf("%s, with copies allowed: got %s", name, allowed)
			}
		}
	}
}

// Every pass omits the same records, because a replay's length comes from the survey.
func TestARecordWithARareCopyIsOmitted(t *testing.T) {
	records := append([]string{`{"a":"Real","b":"Dr. Real"}`, `{"a":4711,"b":4711}`}, numbered(0, 100, `{"a":"Real#","b":"x"}`)...)
	pass := func(a *Audit) (omitted []int) {
		a.Maskers = []*Masker{masker(t, "value.a")}
		for n, text := range records {
			keep, err := a.Apply(a.Maskers[0], &capture.Record{Value: []byte(text)})
			if err != nil {
				t.Fatal(err)
			}
			if !keep {
				omitted = append(omitted, n)
			}
		}
		return omitted
	}
	survey := &Audit{Survey: true}
	first := pass(survey)
	_, err := survey.Judge()
	if later := pass(&Audit{OmitCopies: survey.HasCopies()}); err != nil || !slices.Equal(first, []int{0}) || !slices.Equal(later, first) {
		t.Errorf("the survey omits the records %v, and a later pass %v; %v", first, later, err)
	}
}

func TestARuleDependsOnItsSchemaIfAnotherFieldCouldBeItsOwn(t *testing.T) {
	for _, c := range []struct{ paths, fields, want string }{
		{"value.email", "\x1a$\x06Ada", ""},
		{"value.email value.b", "\x06Ada\x1a$", ""},
		{"value.n", "\x06Ada\x1a$", ""},
		{"value.email", "\x06Ada\x1a$", "value.email"},
		{"value.email", "\x06a@b\x1a$", "value.email"},
		{"value.b", "\x06Ada\x1a$", "value.b"},
		{"value.b?", "\x06Ada\x00", "value.b?"},
	} {
		m := masker(t, c.paths)
		said := judged(m, []string{id + "\x08" + c.fields + "\x02"})
		if got := m.SchemaDependent(); got != c.want || strings.HasPrefix(said, "refused") {
			t.Errorf("%q: got %q; %s", c, got, said)
		}
	}
}
