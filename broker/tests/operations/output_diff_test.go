package operations

import (
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// outputDiff describes what a script that reads an old output misses in a new one. Added JSON fields, rows and trailing columns
// are no difference. varying names the fields and columns whose values differ between any two clusters.
func outputDiff(old, current string, varying []string) (missing []string) {
	before, isJSON := parseJSON(old)
	after, stillJSON := parseJSON(current)
	if isJSON && stillJSON {
		return jsonDiff("", before, after, varying)
	}
	rest := rowsOf(current, varying)
	for _, row := range rowsOf(old, varying) {
		at := slices.IndexFunc(rest, func(r []string) bool { return len(r) >= len(row) && slices.Equal(r[:len(row)], row) })
		if at < 0 {
			missing = append(missing, "no line "+strings.Join(row, " "))
		}
		rest = rest[at+1:]
	}
	return missing
}

// parseJSON returns one JSON value, or an array for several.
func parseJSON(text string) (value any, ok bool) {
	var all []any
	d := json.NewDecoder(strings.NewReader(text))
	for d.UseNumber(); d.More(); {
		var next any
		if d.Decode(&next) != nil {
			return nil, false
		}
		all = append(all, next)
	}
	if len(all) == 1 {
		return all[0], true
	}
	return all, len(all) > 0
}

func jsonDiff(path string, old, current any, varying []string) (missing []string) {
	changed := func() []string { return []string{fmt.Sprintf("%s was %#v, is %#v", path, old, current)} }
	if fmt.Sprintf("%T", old) != fmt.Sprintf("%T", current) {
		return changed()
	}
	if slices.Contains(varying, path[strings.LastIndexByte(path, '.')+1:]) {
		return nil
	}
	switch old := old.(type) {
	case map[string]any:
		for _, key := range slices.Sorted(maps.Keys(old)) {
			missing = append(missing, jsonDiff(path+"."+key, old[key], current.(map[string]any)[key], varying)...)
		}
	case []any:
		rest := current.([]any)
		// Scripts compare lists such as .remarks with [], so a first element is no mere addition.
		if len(old) == 0 && len(rest) > 0 {
			return changed()
		}
		for _, element := range old {
			at := slices.IndexFunc(rest, func(e any) bool { return jsonDiff(path+"[]", element, e, varying) == nil })
			if at < 0 {
				text, _ := json.Marshal(element)
				missing = append(missing, fmt.Sprintf("no element %s[] %s", path, text))
			}
			rest = rest[at+1:]
		}
	default:
		if old != current {
			return changed()
		}
	}
	return missing
}

var (
	headingLine = regexp.MustCompile(`^([A-Z][A-Z -]+|#[a-z].*)\n$`)
	number      = regexp.MustCompile(`\d+`)
)

// rowsOf splits text as awk does, and blanks the varying columns of its tables.
func rowsOf(text string, varying []string) (rows [][]string) {
	if slices.Contains(varying, "numbers") {
		text = number.ReplaceAllString(text, "*")
	}
	var headings []string
	for line := range strings.Lines(text) {
		row := strings.Fields(line)
		if headingLine.MatchString(line) || len(row) == 0 {
			headings = row
		} else {
			for i := range min(len(row), len(headings)) {
				if slices.ContainsFunc(varying, func(name string) bool { return strings.EqualFold(name, headings[i]) }) {
					row[i] = "*"
				}
			}
		}
		if len(row) > 0 {
			rows = append(rows, row)
		}
	}
	return rows
}

func TestOutputDiff(t *testing.T) {
	const table, object = "ID DISK STATE\n1 5 here\n", `{"disk":5,"remarks":[],"rows":[{"id":1}]}`
	for _, x := range []struct {
		old, current string
		differs      bool
	}{
		{table, "ID  DISK  STATE  RACK\n0  1  here  a\n1  7  here  a\n", false},
		{table, "ID DISK STATE\n1 5 live\n", true},
		{table, "ID USED STATE\n1 5 here\n", true},
		{table, "ID RACK DISK STATE\n1 a 5 here\n", true},
		{"a\nb\n", "b\na\n", true},
		{object, `{"disk":7,"more":1,"remarks":[],"rows":[{"id":0},{"id":1,"more":1}]}`, false},
		{object, `{"remarks":[],"rows":[{"id":1}]}`, true},
		{object, `{"disk":5,"remarks":["warning"],"rows":[{"id":1}]}`, true},
		{object, `{"disk":5,"remarks":null,"rows":[{"id":1}]}`, true},
		{object, `{"disk":5,"remarks":[],"rows":[{"id":"1"}]}`, true},
		{object, "", true},
	} {
		if got := outputDiff(x.old, x.current, []string{"disk"}); (len(got) > 0) != x.differs {
			t.Errorf("%q against %q: %q", x.current, x.old, got)
		}
	}
}
