package mask

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/streambus/streambus/loadscript/internal/records/capture"
)

// audited gives records of the form VALUE[|KEY] to an audit with the masker, and returns the positions of the omitted ones.
func audited(a *Audit, m *Masker, records []string) (omitted []int, err error) {
	a.Maskers = append(a.Maskers, m)
	for n, text := range records {
		value, key, _ := strings.Cut(text, "|")
		r := capture.Record{Key: expand(key)}
		if value != "" {
			r.Value = expand(value)
		}
		keep, err := a.Apply(m, &r)
		if err != nil {
			return nil, err
		}
		if !keep {
			omitted = append(omitted, n)
		}
	}
	return omitted, nil
}

// surveyed makes the first two passes, of which m makes the survey.
func surveyed(m *Masker, skip bool, records []string) (a *Audit, omitted []int, err error) {
	a = &Audit{Pass: Survey, Skip: skip, Index: Index{}}
	if _, err = audited(&Audit{Pass: Collect, Skip: skip, Index: a.Index}, New(m.opts), records); err == nil {
		omitted, err = audited(a, m, records)
	}
	return a, omitted, err
}

// judged returns all that an audit says of the records.
func judged(m *Masker, records []string) string {
	a, _, err := surveyed(m, false, records)
	if err != nil {
		return "refused: " + err.Error()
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

func TestVerdictsOfAnAudit(t *testing.T) {
	people := numbered(0, 100, `{"a":"Real#","b":"City#"}`)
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
		"renamed": {"", append(numbered(100, 2, `{"who":"Real#"}|k`), people...),
			`"value.a" is missing in 2 of 102 records.*: key, value.b, value.who$`, `missing in 2 of 102 records[^]]*\]; $`},
		"optional": {"value.a?", append(numbered(0, 2, `{}`), people...), `^warnings \[\]`, ""},
		"one coincidence": {"", append(numbered(0, 1, `{"a":"Washington","b":"Washington"}`), people...),
			`omits 1 of 101 records .* value.b .* --allow-copies "t:value.b"`, `^warnings \[\]`},
		"a placeholder": {"", append(numbered(0, 30, `{"a":"Unknown","b":"Unknown"}`), people...), `^warnings \[\]`, ""},
		"one common value": {"", append(numbered(0, 30, `{"a":"guest","b":"guest"}`), people...),
			`^refused: value.b has .* 30 of 130 records .* mask "t:value.b" too.* --skip-unmaskable`, `^warnings \[\]`},
		"a few in each field": {"", slices.Concat(numbered(0, 6, `{"a":"x","b":"Real#"}`), numbered(0, 6, `{"a":"x"}|Real#`),
			numbered(0, 100, `{"a":"Real#","b":"x"}|k`)), `^refused: key has .* --allow-copies "t:key" --allow-copies "t:value.b"`, `^warnings \[\]`},
		"a frequent and a rare copy": {"", append(numbered(0, 1, `{"a":"x","b":"Real#"}`), numbered(0, 100, `{"a":"Real#","b":"x"}|Real#`)...),
			`^refused: key .* --allow-copies "t:key" --allow-copies "t:value.b"`, `^warnings .key`},
		"in capitals": {"", numbered(0, 9, `{"a":"Real#","b":"REAL#"}`), `^refused: value.b`, `^warnings .value.b`},
		"as keys of maps": {"", numbered(0, 9, `{"a":"Real name #","m":{"Real name #":1}}`),
			`^refused: .* mask "t:value.m={}" too`, `^warnings .value.m`},
		"a name that a shell expands": {"", numbered(0, 9, `{"a":"Real#","it's!":"Real#"}`),
			`^refused: .* --allow-copies 't:value.it'\\''s!'`, `^warnings .value.it`},
		"a frequent copy": {"", append(numbered(0, 20, `{"a":"Real#","b":"Dr. Real#"}`), people...),
			`^refused: value.b of topic t .* "value.a" in 20 of 120 records`, `^warnings .value.b .* in 20 of 120`},
		"of a rare field": {"", append(numbered(0, 5, `{"a":"Real#"}|Real#`), numbered(0, 100, `{"a":null}|k`)...),
			`^refused: key .* 5 of 5 records`, `^warnings .key`},
		"of one customer":   {"", numbered(0, 2, `{"a":"Real"}|Real`), `^refused: key`, `^warnings .key`},
		"of a short number": {"", numbered(4711, 10, `{"a":#}|#`), `^refused: key`, `^warnings .key`},
		"of one number":     {"", numbered(4711, 10, "{\"a\":#}|\x00\x00\x12\x67"), `^refused: key .* --allow-copies "t:key"`, `^warnings \[\]`},
		"a foreign key": {"", append(numbered(100_000, 50, `{"a":#}`), numbered(100_000, 50, `{"a":1,"b":#}`)...),
			`^refused: value.b .* from other records, in 50 of 50 .* --allow-copies "t:value.b"`, `^warnings \[\]`},
		"digits of other data": {"", numbered(2000, 50, `{"a":#,"b":["at #-01-09T10:00:00.#+#","0A1B2C3D-#-4abc-8def-0a1b2c3d4e5f",`+
			`52.#,#.5,"03/04/#","Sat, 09 Jan # 10:00:00 GMT","Chrome/54.0.#.99"]}`), `^warnings \[\]`, ""},
		"the constant itself":         {`value.a="same"`, numbered(0, 9, `{"a":"same","b":"same"}`), `^warnings \[\]`, `^warnings`},
		"a field of the constant":     {`value.a={"c":"France"}`, numbered(0, 9, `{"a":{"c":"France"},"b":"France"}`), `^warnings \[\]`, `^warnings`},
		"another than the constant's": {`value.a={"c":"France"}`, numbered(0, 9, `{"a":{"c":"Real#"},"b":"Real#"}`), `^refused: value.b`, `^warnings`},
		"the most frequent first": {"", slices.Concat(numbered(0, 20, `{"a":"Real#","b":"Real#","c":"Real#"}`),
			numbered(20, 20, `{"a":"Real#","b":"Real#"}`), numbered(40, 20, `{"a":"Real#","b":"x"}`)), `^refused: value.c .* as in "t:value.c"`, `^warnings .value.b`},
		"one address":        {"", append(numbered(0, 1, `{"a":"$","b":"to $"}`), people...), `^refused: .*value.b has a copy`, `coincidences: .* value.b`},
		"in another record":  {"", []string{`{"a":"$"}`, `{"a":"x","b":"/?u=Ada%40real.test&v"}`}, `^refused: .*value.b has a copy`, `^warnings \[\]`},
		"another address":    {"", []string{`{"a":"$","b":"shop@real.test"}`}, `^warnings \[\]`, ""},
		"change events":      {"value.before.a value.after.a", changes, `^warnings \[\]; unmasked in topic t: value.source.a$`, `^warnings \[\]`},
		"only inserts":       {"value.before.a value.after.a", inserts, `^warnings ."value.before.a" replaces nothing`, ""},
		"deleted rows":       {"value.after.a", changes, `^refused: value.before.a .* from other records, in 10 of 10`, `^warnings \[\]`},
		"IDs as names":       {"", numbered(1000, 3, `{"a":1,"m":{"Real#":{"n":1},"$":2}}`), `: value.m.\*, value.m.\*.n$`, `^warnings \[\]`},
		"IDs without values": {"", numbered(1000, 3, `{"a":1,"b":1,"m":{"#":{},"$":null}}`), `: the names in value.m, value.b$`, `^warnings \[\]`},
		"a masked map":       {"value.m.*", numbered(0, 3, `{"m":{"Ada":"Real#"}}`), `: the names in value.m$`, `^warnings \[\]`},
		"a set":              {"", numbered(0, 3, `{"a":1,"b":1,"m":{"Ada":null,"Bob":{"x":""}}}`), `: the names in value.m, value.b$`, `^warnings \[\]`},
		"IDs at the top":     {"", numbered(1000, 3, `{"a":1,"b":1,"#":null}`), `: the names in value, value.b$`, `^warnings \[\]`},
		"a masked object":    {"value.m.a", numbered(0, 3, `{"m":{"a":"Real#"}}`), `: nothing$`, `^warnings \[\]`},
		"a map at the top":   {"value.*", numbered(0, 3, `{"Ada":"Real#"}`), `: the names in value$`, `^warnings \[\]`},
		"too many names":     {"", numbered(0, 2*maxChildren, `{"a":1,"b":1,"m":{"Real#":1}}`), `: value.b, value.m.\*$`, `^warnings \[\]`},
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
			o.AllowCopies = []string{o.Rules[0].Name}
			if allowed := judged(New(o), records); (strings.Contains(got, "copies") || strings.Contains(got, "repeats")) &&
				!strings.HasPrefix(allowed, "warnings []") {
				t.Errorf("%s, with copies allowed: got %s", name, allowed)
			}
		}
	}
}

// Every pass omits the same records, because a replay's length comes from the survey.
func TestARecordWithARareCopyIsOmitted(t *testing.T) {
	long := strings.Repeat("one two three ", maxWords)
	for _, c := range []struct {
		original, record string
		omitted          bool
	}{
		{"x", `{"a":"Real","b":"Dr. Real"}`, true},
		{"x", `{"a":4711,"b":4711}`, true},
		{"Kowalczyk", `{"b":"ask Kowalczyk, please"}`, true},
		{"Kowalczyk", `{"b":"ask Kowalczyka"}`, false},
		{"Kowalczyk", `{}|user_Kowalczyk`, true},
		{"Kowalczyk", `{"b":{"Kowalczyk":1}}`, true},
		{"jsmith", `{"b":{"jsmith":1}}`, true},
		{"john.smith", `{"john.smith":1}`, true},
		{"Price", `{"b":{"price":1}}`, false},
		{"Иванов", `{"b":"ИВАНОВ"}`, true},
		{"Νίκος Παππάς", `{"b":"ΝΊΚΟΣ ΠΑΠΠΆΣ"}`, true},
		{"İpek Işık", `{"b":"İPEK IŞIK"}`, true},
		{"Weiß", `{"b":"WEISS"}`, true},
		{"Ada King", `{"b":["Ada","King","Ada Kingston"]}`, false},
		{"Ada King", `{"b":"/find?q=Ada%20King"}`, true},
		{"Zoë Ng", `{"b":"{\"by\":\"Zo\\u00eb Ng\"}"}`, true},
		{"+1 (555) 123-4567", `{"b":"call +1 (555) 123-4567."}`, true},
		{"4111111111111111", `{"b":4111111111111111}`, true},
		{"4711", `{"b":4711}`, true},
		{"-4711", `{"b":-4711}`, true},
		{"4711", `{"b":"/v1/users/4711/orders/9"}`, true},
		{"4711", `{"b":{"4711":{"n":1}}}`, true},
		{"4711", `{"b":[47110,0.4711,"A4711"]}`, false},
		{"4711", `{"b":4711.0}`, true},
		{"4711", `{"b":"2027-01-09 10:00:00 login 4711"}`, true},
		{"4711", `{"b":"2027/01/09/4711"}`, true},
		{"4711", `{"b":"2027/01/4711"}`, true},
		{"2027", `{"b":["2027-01-09","2027-01-09Z","Jan 9, 2027","9 January 2027","09/Jan/2027:10:00","09-01-2027"]}`, false},
		{"v1.2.3", `{"b":"v1.2.3"}`, true},
		{"ab 1.5", `{"b":"for ab 1.5"}`, true},
		{"12.50", `{"b":12.50}`, true},
		{"471", `{"b":471}`, false},
		{"张三丰", `{"b":"请联系张三丰处理"}`, true},
		{long, `{"b":"re: ` + long + `"}`, true},
		{"(a) ", `{"b":"a word"}`, false},
	} {
		// The copy is both before and after its original, at a place that most records have.
		others := append(numbered(0, 100, `{"a":"Real#","b":"x"}|k`), numbered(1000, 100, `{"a":"x","b":{"#":1},"#":1}`)...)
		records := slices.Concat([]string{c.record, `{"a":"` + c.original + `"}`, c.record}, others)
		var want []int
		if c.omitted {
			want = []int{0, 2}
		}
		for _, skip := range []bool{false, true} {
			survey, first, err := surveyed(masker(t, "value.a?"), skip, records)
			later, laterErr := audited(&Audit{Pass: Deliver, Skip: skip, Index: survey.IndexToDeliver()}, masker(t, "value.a?"), records)
			if err != nil || laterErr != nil || !slices.Equal(first, want) || !slices.Equal(later, want) {
				t.Errorf("%+v, skip %t: the survey omits %v (%v), and a later pass %v (%v)", c, skip, first, err, later, laterErr)
			}
			f, err := survey.Judge()
			if said := fmt.Sprint(f, err); c.omitted != strings.Contains(said, "has a copy") || strings.Contains(said, "Kowalczyk") {
				t.Errorf("%+v, skip %t: got %s", c, skip, said)
			}
		}
	}
}

func TestABinaryOriginalIsFoundInAnotherRecord(t *testing.T) {
	const id, other = "\xff\x01A\x90\x91\x92\x93\x94\x95", "\xfe\x01A\x90\x91\x92\x93\x94\x95"
	if _, omitted, err := surveyed(masker(t, "key"), false, []string{id + "|k", other + "|k", "{}|" + id}); !slices.Equal(omitted, []int{0}) {
		t.Errorf("omitted %v; %v", omitted, err)
	}
}

// Surnames and cities share words. Allowing the city keeps the search in the other fields.
func TestCopiesCanBeAllowedAtOnePath(t *testing.T) {
	records := append(numbered(0, 100, `{"a":"Real#","b":{"city":"Real7"},"c":"x"}`), `{"a":"x","c":"for Real9"}`)
	o := masker(t, "value.a").opts
	for _, c := range []struct{ path, want string }{
		{"other:value.b.city", `^refused: value.b.city .* --allow-copies "t:value.b.city"`},
		{"value.b.city", `^warnings .masking omits 1 of 101 [^;]* value.c [^;]*"\];`},
		{"t:value.b", `^warnings .masking omits 1 of 101 [^;]* value.c [^;]*"\];`},
	} {
		o.AllowCopies = []string{c.path}
		m := New(o)
		if got := judged(m, records); !regexp.MustCompile(c.want).MatchString(got) {
			t.Errorf("%s: got %s", c.path, got)
		}
		if err := CheckAllowCopies(o.AllowCopies, &Audit{Maskers: []*Masker{m}}); (err != nil) != strings.HasPrefix(c.path, "other") {
			t.Errorf("%s: got %v", c.path, err)
		}
	}
}

// Protobuf that is not masked keeps the values that its document lacks.
func TestACopyInProtobufIsReportedAtOnePlace(t *testing.T) {
	const message = id + "\x0f\x00"
	for name, c := range map[string]struct{ body, want string }{
		"declared":                {"\x0a\x05Real1", "t:value.name"},
		"beside unpacked numbers": {"\x0a\x05Real1\x18\x01\x18\x02\x18\x03", "t:value.name"},
		"beside packed numbers":   {"\x0a\x05Real1\x1a\x044839", "t:value.name"},
		"nested":                  {"\x12\x07\x0a\x05Real1", "t:value.inner.name"},
	} {
		records := append(numbered(0, 100, message+"\x0a\x01x\x12\x03\x0a\x01x|Real#"), message+"|4839", message+c.body+"|k")
		o := masker(t, "key").opts
		if got := judged(New(o), records); strings.Count(got, "--allow-copies") != 1 || !strings.Contains(got, quote(c.want)) {
			t.Errorf("%s: got %s", name, got)
		}
		o.AllowCopies = []string{c.want}
		if _, omitted, err := surveyed(New(o), false, records); err != nil || len(omitted) > 0 {
			t.Errorf("%s: with its flag, omitted %v; %v", name, omitted, err)
		}
	}
}

func TestUndeclaredDataWithoutAMaskIsPassedOnOnlyOnRequest(t *testing.T) {
	const proto3, proto2, name = id + "\x0f\x00", id + "\x10\x00", "\x0a\x01x"
	undeclaredData := map[string]string{
		"a string":                    proto3 + "\x2a\x05Real2",
		"packed numbers":              proto3 + name + "\x2a\x03\xa1\xf7\x36",
		"after a round double":        proto2 + "\x21\x00\x00\x00\x00\x00\x40\x4a\x40\x51\x00\x00\x00\x00\x00\x80\x2a\x40",
		"with zeros in 16 bytes":      proto3 + "\xa1\x01\x00\x00\x00\x00\x80\xc0\xf4\x40",
		"a fixed64":                   proto3 + name + "\x29\xa1\xbb\x0d\x00\x00\x00\x00\x00",
		"a group":                     proto3 + name + "\x2b\x0a\x05Real2\x2c",
		"in a message":                proto3 + "\x12\x0a" + name + "\x2a\x05Real2",
		"in a group":                  proto2 + "\x13\x10\x01\x14",
		"in a map's entry":            proto3 + "\x42\x05" + name + "\x18\x01",
		"in an Any":                   proto3 + "\x4a\x0d\x12\x07\x2a\x05Real2\x0a\x02/A",
		"an Any of another type":      proto3 + "\x4a\x09\x0a\x02/B\x12\x03" + name,
		"another wire type":           proto3 + name + "\x3a\x05Real2",
		"an overwritten field":        proto3 + "\x0a\x05Real2" + name,
		"an overwritten oneof":        proto3 + "\x22\x05Real2\x32\x01y",
		"an overwritten entry":        proto3 + "\x42\x0a" + name + "\x12\x05Real2\x42\x06\x12\x01y" + name,
		"an overwritten default":      proto2 + "\x1a\x07\x12\x05Real2\x1a\x05\x0d\x00\x00\x00\x00",
		"an integer in a boolean":     proto3 + "\x50\xa1\xf7\x36",
		"64 bits in 32":               proto3 + "\x1a\x06\x01\x81\x80\x80\x80\x10",
		"beside a value without JSON": proto3 + "\x5a\x03\x0a\x01*\x28\x01",
		"in 8 bytes":                  proto3 + "\x28\x01",
		"16 bytes, another subject":   id + "\x0e\x00" + name + "\x2a\x05Real2",
	}
	otherData := map[string]string{
		"fields in any order":         proto3 + "\x38\x01\x22\x01x" + name,
		"explicit defaults":           proto3 + "\x0a\x00\x38\x00",
		"entries without defaults":    proto3 + "\x42\x03" + name + "\x42\x03\x12\x01y",
		"entries with fixed keys":     proto2 + "\x1a\x05\x0d\x01\x00\x00\x00\x1a\x05\x0d\x02\x00\x00\x00",
		"packed and unpacked numbers": proto3 + "\x18\x01\x1a\x02\x01\x02\x18\x02",
		"negative numbers":            proto3 + "\x18\xff\xff\xff\xff\x0f\x18\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01",
		"an Any":                      proto3 + "\x4a\x09\x0a\x02/A\x12\x03" + name,
		"groups and an extension":     proto2 + name + "\x13\x08\x01\x14\x13\x14\x4a\x01x",
		"NaN, without a required one": proto2 + "\x21\x00\x00\x00\x00\x00\x00\xf8\x7f",
		"no message indexes":          id + "\x0f",
		"Protobuf and its window":     proto3 + name + "\x00\x00\x01\x8b\xcf\xe5\x68\x00",
		"Avro and its window":         id + "\x05\x02x\x00\x00\x01\x8b\xcf\xe5\x68\x00",
		"a value without JSON":        proto3 + "\x5a\x03\x0a\x01*",
		"an unknown schema":           id + "\x09\x00\x2a\x05Real2",
	}
	// survey returns what an audit says of one record, or fails if the audit changes the data.
	survey := func(p capture.Part, data string, edit bool, allowed ...string) string {
		o := masker(t, "header.h").opts
		o.Rules[0].Edit, o.AllowCopies = edit, allowed
		a := &Audit{Pass: Survey, Maskers: []*Masker{New(o)}}
		r := capture.Record{Headers: []capture.Header{{Name: []byte("h"), Value: []byte("Real1")}}}
		*r.Data(p) = []byte(data)
		if keep, err := a.Apply(a.Maskers[0], &r); !keep {
			return fmt.Sprint("refused: ", err)
		}
		if string(*r.Data(p)) != data {
			t.Errorf("%q became %q", data, *r.Data(p))
		}
		return fmt.Sprint(a.Judge())
	}
	for p := range capture.Parts {
		path := p.String() + ".(undeclared)"
		for name, data := range undeclaredData {
			got := survey(p, data, false, "header.h")
			if !strings.HasPrefix(got, "refused") || !strings.Contains(got, `--allow-copies "t:`+path) || strings.Contains(got, "Real") {
				t.Errorf("%s in the %s: got %s", name, p, got)
			}
			for _, allowed := range []string{"t:" + path, p.String()} {
				if got := survey(p, data, false, allowed); strings.HasPrefix(got, "refused") || !strings.Contains(got, path) {
					t.Errorf("%s in the %s, with %s allowed: got %s", name, p, allowed, got)
				}
			}
			if got := survey(p, data, true); got != "{[] []} <nil>" {
				t.Errorf("%s in the %s, for an edit: got %s", name, p, got)
			}
		}
		for name, data := range otherData {
			if got := survey(p, data, false); strings.HasPrefix(got, "refused") || strings.Contains(got, path) {
				t.Errorf("%s in the %s: got %s", name, p, got)
			}
		}
	}
}

func TestUndecodableDataIsRefusedIfItCanHoldAnOriginalUnseen(t *testing.T) {
	const binary, uuid = "\x00\x00\x00\x00\x00\x00\x12\xe7\x00\x00\x01\x8b\xcf\xe5\x68\x00", `"0b0e7c52-3f5e-4a4e-9c3b-7d1f2a6c8e90"`
	const refused, kept = `^refused: topic t has 1 binary key .* of "value.a".* --allow-copies "t:key.\(undecodable\)"$`, `^warnings \[\]; .*: key$`
	for name, c := range map[string]struct{ original, key, allowed, want string }{
		"a number":             {"4839", binary, "", refused},
		"digits in a string":   {`"-4839"`, binary, "", refused},
		"a UUID":               {uuid, binary, "", refused},
		"a schema and window":  {"4839", id + "\x05\x02x" + binary[8:], "", refused},
		"an unknown schema":    {"4839", id + "\x09\xce\x4b", "", refused},
		"a name":               {`"Real1"`, binary, "", kept},
		"a short number":       {"483", binary, "", kept},
		"an integer":           {"4840", binary[:8], "", kept},
		"text of two lines":    {"4839", "a\x1fb\r\nc", "", kept},
		"a short key":          {"4839", "\x00\x01", "", kept},
		"the data allowed":     {"4839", binary, "key.(undecodable)", kept},
		"the rule allowed":     {"4839", binary, "value.a", kept},
		"text in allowed data": {`"$"`, binary + "$", "key.(undecodable)", "^refused: .*key has a copy"},
	} {
		// The verdict does not depend on the order of the records.
		original, other := `{"a":`+c.original+"}", `{"a":1}|`+c.key
		for _, records := range [][]string{{original, other}, {other, original}} {
			o := masker(t, "value.a").opts
			o.AllowCopies = strings.Fields(c.allowed)
			if got := judged(New(o), records); !regexp.MustCompile(c.want).MatchString(got) {
				t.Errorf("%s: got %s", name, got)
			}
		}
	}
	if got := judged(masker(t, "key"), []string{binary + "|4839"}); !strings.Contains(got, `--allow-copies "t:value.(undecodable)"`) {
		t.Errorf("a binary value: got %s", got)
	}
}

func TestAKeyOfADoubtfulSchemaIsSearchedBothWays(t *testing.T) {
	for record, want := range map[string]string{
		`{"a":234887169}|` + id + "\x0e\x00\x18\x01":            `key has a copy of "value.a".*: key, key.m, key.n$`,
		`{"a":4839}|` + id + "\x0e\x00\x18\x80\x00\x20\x81\x01": `^refused: some keys of topic t can be integers`,
	} {
		o := masker(t, "value.a").opts
		for i := range o.Metadata.Schemas {
			o.Metadata.Schemas[i].Doubtful = true
		}
		if got := judged(New(o), []string{record}); !regexp.MustCompile(want).MatchString(got) {
			t.Errorf("%q: got %s", record, got)
		}
	}
}

func TestABinaryKeyIsAlsoReadAsADouble(t *testing.T) {
	for _, c := range []struct {
		key    float64
		value  string
		isCopy bool
	}{
		{20000, "20000", true}, {20000, "20000.0", true}, {1000.5, "1000.50", true}, {-1234.567, "-1234.567", true},
		{4111111111111111, "4111111111111111", true}, {20000, "20001", false}, {1000.555, "1000.56", false},
	} {
		record := `{"a":` + c.value + "}|" + string(binary.BigEndian.AppendUint64(nil, math.Float64bits(c.key)))
		for _, path := range []string{"value.a", "key"} {
			o := masker(t, path).opts
			o.Metadata.Schemas = nil
			got := judged(New(o), []string{record})
			if strings.Contains(got, `has a copy of "`+path) != c.isCopy {
				t.Errorf("key %v, value %s, mask %s: got %s", c.key, c.value, path, got)
			}
		}
	}
}

func TestEightBytesWithASchemaAreAlsoSearchedAsAnInteger(t *testing.T) {
	records := []string{`{"a":1}|` + id + "\x0e\x00\x18\x01", `{"a":234887169}|` + id + "\x0e\x00\x18\x02"}
	for _, paths := range []string{"value.a", "value.a key.n"} {
		if got := judged(masker(t, paths), records); !strings.HasPrefix(got, "refused: if it is an integer, the key has a masked number in 1 of 2") {
			t.Errorf("%s: got %s", paths, got)
		}
	}
}

// Schema 9 is unknown. However many integers the topic has, one key that can hold an original raises the question.
func TestEightBytesWithoutASchemaAreAlsoSearchedAsAvro(t *testing.T) {
	const asks, kept = `^refused: if it is Avro, the key has a masked number in 1 of 22 .*--read-as t:key=binary`, `^warnings \[\]`
	for name, c := range map[string]struct {
		original, body, allowed string
		format                  capture.Format
		want                    string
	}{
		"a long":              {"8193", "\x82\x80\x01", "", "", asks},
		"after a union index": {"4839", "\x02\xce\x4b", "", "", asks},
		"another number":      {"8194", "\x82\x80\x01", "", "", kept},
		"the key allowed":     {"8193", "\x82\x80\x01", "key", "", kept},
		"declared integers":   {"8193", "\x82\x80\x01", "", capture.Binary, kept},
		"a declared schema":   {"8193", "\x82\x80\x01", "", capture.WithSchema, "^refused: .* binary keys that masking cannot decode"},
	} {
		records := append(slices.Repeat([]string{`{"a":1}|` + id + "\x09\x02\x02\x80"}, 20), `{"a":1}|`+id+"\x09"+c.body, `{"a":`+c.original+"}")
		o := masker(t, "value.a").opts
		o.AllowCopies, o.Metadata.Parts[capture.Key].Format = strings.Fields(c.allowed), c.format
		if got := judged(New(o), records); !regexp.MustCompile(c.want).MatchString(got) {
			t.Errorf("%s: got %s", name, got)
		}
		if got := judged(masker(t, "value.a key"), records); c.want == asks && !regexp.MustCompile(asks).MatchString(got) {
			t.Errorf("%s, masked: got %s", name, got)
		}
	}
}

func TestUndeclaredDataCanBeAllowedBeforeItOccurs(t *testing.T) {
	a, _, _ := surveyed(masker(t, "key"), false, []string{`{"a":1}|k`})
	for path, valid := range map[string]bool{"value": true, "t:key": true, "u:key": false, "value.a": false} {
		if err := CheckAllowCopies([]string{path + ".(undeclared)", path + ".(undecodable)"}, a); (err == nil) != valid {
			t.Errorf("%s: got %v", path, err)
		}
	}
}

func TestAllowingUndeclaredDataKeepsNoOtherCopy(t *testing.T) {
	o := masker(t, "key").opts
	o.AllowCopies = []string{"value.(undeclared)"}
	for value, want := range map[string]string{"\x0f\x00\x0a\x0d$\x2a\x01x": "value.name has a copy", "\x0f\x00\x0a\x7f$": "value has a copy"} {
		if got := judged(New(o), []string{id + value + "|$"}); !strings.Contains(got, want) {
			t.Errorf("%q: got %s", value, got)
		}
	}
}

// The keys of a map have the path of the rule for its values, whose name would allow those values everywhere.
func TestTheFlagForTheKeysOfAMapKeepsNoOtherCopy(t *testing.T) {
	records := append(numbered(0, 100, `{"m":{"k":"Real#"},"c":"x"}`), `{"m":{"Real7":"x"}}`, `{"m":{"k":"x"},"c":"Real9"}`)
	o := masker(t, "t:value.m.*").opts
	if got := judged(New(o), records); !strings.Contains(got, `--allow-copies "t:value.m"`) {
		t.Errorf("got %s", got)
	}
	o.AllowCopies = []string{"t:value.m"}
	if _, omitted, err := surveyed(New(o), false, records); err != nil || !slices.Equal(omitted, []int{101}) {
		t.Errorf("omitted %v; %v", omitted, err)
	}
}

// --skip-unmaskable asks for omissions, but not for the loss of a topic or of its deletions.
func TestOmissionsThatChangeATopicAreWarnings(t *testing.T) {
	people := numbered(0, 100, `{"a":"Real#"}|k`)
	for _, c := range []struct {
		copies []string
		want   string
	}{
		{numbered(0, 2, `{"a":"x"}|Real#`), `^\[\]$`},
		{numbered(0, 50, `{"a":"x"}|Real#`), `^.masking omits 50 of 150 records[^;]*$`},
		{numbered(0, 2, `{bad|k`), `^\[\]$`},
		{numbered(0, 12, `{bad|k`), `^.--skip-unmaskable omits 12 of 112 records of topic t; offset`},
		{numbered(0, 2, `|Real#`), `^.the omitted records of topic t include 2 tombstones`},
	} {
		a, _, err := surveyed(masker(t, "value.a"), true, append(c.copies, people...))
		if err != nil {
			t.Fatal(err)
		}
		if f, err := a.Judge(); err != nil || !regexp.MustCompile(c.want).MatchString(fmt.Sprint(f.Warnings)) {
			t.Errorf("%s: got %v, %v", c.copies[0], f.Warnings, err)
		}
	}
}

// The pseudonym of about one short number in a thousand contains that number.
func TestEveryOriginalIsSearchedForWhateverItsPseudonym(t *testing.T) {
	const n = 9000
	records := append(numbered(1000, n, `{"a":#}`), numbered(1000, n, `{"b":#}`)...)
	if _, omitted, err := surveyed(masker(t, "value.a?"), true, records); err != nil || len(omitted) != n {
		t.Errorf("omitted %d of %d copies; %v", len(omitted), n, err)
	}
}

// A user's ID is masked in its own topic, and the orders refer to it.
func TestAnIDIsFoundInAnotherTopic(t *testing.T) {
	records := map[string][]string{"users": numbered(100_000, 50, `{"id":#}`), "orders": numbered(100_020, 50, `{"user_id":#}`)}
	for _, c := range []struct {
		paths, allowed string
		skip           bool
		want           string
	}{
		{"users:value.id", "", false, `^30 omitted: value.user_id of topic orders .* mask "orders:value.user_id" too.* --allow-copies "orders:value.user_id"`},
		{"users:value.id", "", true, `^30 omitted: <nil>$`},
		{"users:value.id", "orders:value.user_id", false, `^0 omitted: <nil>$`},
		{"users:value.id orders:value.user_id", "", false, `^0 omitted: <nil>$`},
	} {
		o, index := masker(t, c.paths).opts, Index{}
		o.AllowCopies = strings.Fields(c.allowed)
		var a *Audit
		var omitted []int
		for _, pass := range []Pass{Collect, Survey} {
			a, omitted = &Audit{Pass: pass, Skip: c.skip, Index: index}, nil
			for _, o.Topic = range []string{"orders", "users"} {
				positions, err := audited(a, New(o), records[o.Topic])
				if err != nil {
					t.Fatal(err)
				}
				omitted = append(omitted, positions...)
			}
		}
		_, err := a.Judge()
		if got := fmt.Sprintf("%d omitted: %v", len(omitted), err); !regexp.MustCompile(c.want).MatchString(got) {
			t.Errorf("%+v: got %s", c, got)
		}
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
