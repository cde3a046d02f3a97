package main

import (
	"fmt"
	"strings"
	"testing"
)

func TestOnlyQuickTestsAreRepeated(t *testing.T) {
	var events strings.Builder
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
		events.WriteString(`{"Action":` + e + "}\n")
	}
	r, err := readResults(strings.NewReader(events.String()))
	if err != nil {
		t.Fatal(err)
	}
	const want = "[[-count 7 -timeout 1h -run ^(TestSlow)$ a] [-count 7 -timeout 1h -run ^(TestA|TestB)$ b]]"
	if got := fmt.Sprint(r.took.repeats(7)); got != want {
		t.Errorf("%s, want %s", got, want)
	}
}
