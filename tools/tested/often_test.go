package main

import (
	"fmt"
	"strings"
	"testing"
)

func TestOnlyQuickTestsAreRepeated(t *testing.T) {
	r := newReport(new(strings.Builder))
	for _, e := range []string{
		`"pass","Package":"b","Test":"TestB","Elapsed":0.1`,
		`"pass","Package":"b","Test":"TestA","Elapsed":0`,
		`"pass","Package":"b","Test":"TestSlow","Elapsed":0.11`,
		`"skip","Package":"b","Test":"TestSkipped","Elapsed":0`,
		`"pass","Package":"b","Elapsed":0`,
		`"pass","Package":"a","Test":"TestSlow","Elapsed":0`,
		`"pass","Package":"c","Test":"TestParallel/inside","Elapsed":5`,
		`"pass","Package":"c","Test":"TestParallel","Elapsed":0`,
	} {
		r.line([]byte(`{"Action":` + e + `}`))
	}
	const want = "[[-count 7 -timeout 1h -run ^(TestSlow)$ a] [-count 7 -timeout 1h -run ^(TestA|TestB)$ b]]"
	if got := fmt.Sprint(r.took.repeats(7)); got != want {
		t.Errorf("%s, want %s", got, want)
	}
}

func TestOften(t *testing.T) {
	// There are many of them: a busy machine may make any one slow.
	text := "package a\n\nimport \"testing\"\n\nvar runs = map[string]int{}\n\n" +
		"func later(t *testing.T) { if runs[t.Name()]++; runs[t.Name()] > 2 { t.Error(\"not this time\") } }\n"
	for i := range 9 {
		text += fmt.Sprintf("func Test%d(t *testing.T) { later(t) }\n", i)
	}
	enter(t, map[string]string{"go.mod": module["go.mod"], "a_test.go": text})
	for often, want := range map[string]int{"2": 0, "4": 1, "many": 2} {
		var out strings.Builder
		code, err := run([]string{"-often", often, "."}, &out, &out)
		if code != want || (err != nil) != (want == 2) || strings.Contains(out.String(), "not this time") != (want == 1) {
			t.Errorf("-often %s: code %d, %v\n%s", often, code, err, out.String())
		}
		if _, short, _ := strings.Cut(out.String(), "Failed, in short"); strings.Count(short, " Test0\n") > 1 {
			t.Errorf("a test that has failed twice is told twice:%s", short)
		}
	}
}
