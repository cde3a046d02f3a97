package columns

import "testing"

func TestLines(t *testing.T) {
	for text, want := range map[string]string{
		"the topic is unknown; try `topic list`\nok\n":  "the topic is unknown; try\n`topic list`\nok\n",
		`  the name of the group is "a\"  b"`:           "  the name of the group is\n    \"a\\\"  b\"",
		`"a quotation that is longer than a line"`:      "\"a quotation that is longer than\na line\"",
		"/a/path/that/is/longer/than/a/line is missing": "/a/path/that/is/longer/than/a/line\nis missing",

		"try `loadscript run spike.star --rate 5k/s` now": "try\n`loadscript run spike.star --rate 5k/s`\nnow",
		"\x1b[31;1mthe embedded broker has crashed twice": "\x1b[31;1mthe embedded broker has crashed\ntwice",
		"決済サービス 決済サービス 決済サービス":                            "決済サービス 決済サービス\n決済サービス",
	} {
		if got := Lines(text, 32); got != want {
			t.Errorf("%q, want %q", got, want)
		}
		if got := Lines(text, 0); got != text {
			t.Errorf("without a limit: %q", got)
		}
	}
}
