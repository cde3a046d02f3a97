package script

import (
	"encoding/json"
	"strings"
	"testing"
)

func TestTemplateFromAFile(t *testing.T) {
	files := map[string]string{"order.xml": "<o n=\"{{seq}}\">\n{{sku}}</o>\r\n", "empty.xml": "\n"}
	s, err := evaluate(t, files, "", `value = gen.template(file = "order.xml", values = {"sku": 7})`)
	if got, want := sampled(t, s, err, 2)[1], "-|<o n=\"1\">\n7</o>"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	for args, want := range map[string]string{
		`file = "order.xml"`: "file: there is no value for {{sku}}", `file = "none.xml"`: "file not found", `file = "empty.xml"`: "must not be empty",
		`file = "../x.xml"`: "--allow-read", `"a", file = "order.xml"`: "given twice", ``: "the template is missing",
	} {
		if _, err := evaluate(t, files, "", "value = gen.template("+args+")"); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("gen.template(%s): got %v, want %q", args, err, want)
		}
	}
}

func TestTemplateKeepsItsLineEndings(t *testing.T) {
	for file, want := range map[string]string{
		"MSH|{{seq}}\rPID|1\r":           "MSH|0\rPID|1\r",
		"MSH|{{seq}}\rPID|1\r\n":         "MSH|0\rPID|1\r",
		"a\r\n{{seq}}\r\n\r\n":           "a\r\n0\r\n",
		"\xff\xfea\x00\r\x00\n\x00b\x00": "a\r\nb",
		"\ufeffa\r\n{{seq}}\nb":          "a\r\n0\nb",
	} {
		s, err := evaluate(t, map[string]string{"m.txt": file}, "", `value = gen.template(file = "m.txt")`)
		if got := sampled(t, s, err, 1)[0]; got != "-|"+want {
			t.Errorf("%q gives %q, want %q", file, got, want)
		}
	}
}

func TestJSONTemplateEscapesInsideStrings(t *testing.T) {
	files := map[string]string{"p.csv": "name,n\n\"27\"\" \\ a\nb\",1\n"}
	const setup = `row = gen.file("p.csv", json = True)`
	for args, want := range map[string]string{
		`'{"a": "{{x}}!", "b": "\\"{{x}}"}', {"x": row["name"]}`:   `{"a": "27\" \\ a\nb!", "b": "\"27\" \\ a\nb"}`,
		`' ["{{x}}", {{seq}}]', {"x": 'a"b'}`:                      ` ["a\"b", 0]`,
		`'{"a": {{x}}, "b": "{{x}}"}', {"x": gen.json({"k": 1})}`:  `{"a": {"k":1}, "b": "{\"k\":1}"}`,
		`'{"a": "{{x}}", {{more}}}', {"x": '"', "more": '"b": 2'}`: `{"a": "\"", "b": 2}`,
		`'<a b="{{x}}"/>', {"x": "\\"}`:                            `<a b="\"/>`,
		`'[{{seq}}] "{{x}}"', {"x": "\\"}`:                         `[0] "\"`,
		`'{{seq}},"{{x}}"', {"x": "\\"}`:                           `0,"\"`,
	} {
		s, err := evaluate(t, files, setup, "value = gen.template("+args+")")
		if got := sampled(t, s, err, 1)[0]; got != "-|"+want {
			t.Errorf("gen.template(%s) gives %s, want %s", args, got, want)
		}
	}

	s, err := evaluate(t, files, setup, `value = gen.template('{"a": "{{x}}", "pad": "{{filler}}"}', {"x": row["name"]}, size = 200)`)
	if got := sampled(t, s, err, 1)[0][len("-|"):]; len(got) != 200 || !json.Valid([]byte(got)) {
		t.Errorf("padded to %d bytes: %s", len(got), got)
	}
}

func TestTemplateEscapesByItsExtension(t *testing.T) {
	const x = `{"x": 'a,"<&]]>'}`
	for _, c := range []struct{ file, text, values, want string }{
		{"t.xml", `<a b="{{x}}">{{x}}</a>`, `{"x": '"<&'}`, `<a b="&#34;&lt;&amp;">&#34;&lt;&amp;</a>`},
		{"t.XML", `<a><![CDATA[{{x}}]]>{{x}}</a>`, `{"x": "<]]>"}`, `<a><![CDATA[<]]]]><![CDATA[>]]>&lt;]]&gt;</a>`},
		{"t.xml", `<a>{{x}}</a>`, `{"x": gen.pick([gen.template("<b>{{y}}</b>", {"y": "&"})])}`, `<a><b>&amp;</b></a>`},
		{"t.xml", `<a>{{x}}</a>`, `{"x": gen.shared(gen.template("&{{y}}", {"y": gen.int(1, 1)}))}`, `<a>&amp;1</a>`},
		{"t.csv", `{{seq}},{{x}},"q,{{x}}",n-{{x}},,5"`, x, `0,"a,""<&]]>","q,a,""<&]]>","n-a,""<&]]>",,5"`},
		{"t.csv", "a;b\r\n{{x}};{{y}}", `{"x": "1,5", "y": "a;\nb"}`, "a;b\r\n1,5;\"a;\nb\""},
		{"t.txt", `<a>{{x}},</a>`, x, `<a>a,"<&]]>,</a>`},
	} {
		s, err := evaluate(t, map[string]string{c.file: c.text}, "", `value = gen.template(file = "`+c.file+`", values = `+c.values+")")
		if got := sampled(t, s, err, 1)[0]; got != "-|"+c.want {
			t.Errorf("%s with %s gives %s, want %s", c.text, c.values, got, c.want)
		}
	}
	for _, file := range []string{"t.xml", "t.csv"} {
		s, err := evaluate(t, map[string]string{file: "{{x}}{{filler}},1"}, "", `value = gen.template(file = "`+file+`", size = 99, values = `+x+")")
		if got := sampled(t, s, err, 1)[0][len("-|"):]; len(got) != 99 || !strings.HasSuffix(got, ",1") {
			t.Errorf("%s is padded to %d bytes: %s", file, len(got), got)
		}
	}
}

func TestRelativeDates(t *testing.T) {
	s, err := evaluate(t, nil, "", `value = [gen.now("%F", offset = "30d"), gen.now("%Y %T.%L", offset = "-29220d"), gen.now("%F")],
		key = gen.now("%F", offset = timestamps.uniform("-2d", "-1d"))`)
	days := map[string]bool{}
	for _, line := range sampled(t, s, err, 100) {
		day, value, _ := strings.Cut(line, "|")
		days[day] = true
		if want := `["2027-02-14","1947 08:00:00.012","2027-01-15"]`; value != want {
			t.Fatalf("got %s, want %s", value, want)
		}
	}
	if len(days) != 2 || !days["2027-01-13"] || !days["2027-01-14"] {
		t.Errorf("the random days are %v", days)
	}
	for args, want := range map[string]string{
		`value = gen.now(offset = "40000d")`: "within 100 years", `timestamp = timestamps.uniform("-9000d", "0s")`: "timestamps must be within",
	} {
		if _, err := evaluate(t, nil, "", args); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", args, err, want)
		}
	}
}
