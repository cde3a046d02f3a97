package script

import (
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
