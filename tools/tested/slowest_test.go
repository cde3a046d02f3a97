package main

import (
	"strings"
	"testing"
)

func TestSlowest(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	r := newReport(&out)
	for _, e := range []string{
		`"pass","Package":"m/a","Test":"TestQuick","Elapsed":0.9`,
		`"pass","Package":"m/a","Test":"TestSlow","Elapsed":2`,
		`"pass","Package":"m/a","Elapsed":3`,
		`"pass","Package":"m/b","Test":"TestParallel/x","Elapsed":5`,
		`"pass","Package":"m/b","Test":"TestParallel","Elapsed":0`,
		`"pass","Package":"m/b","Elapsed":6`,
	} {
		r.line([]byte(`{"Action":` + e + `}`))
	}
	r.printSlowest("m")
	const want = "\nSlowest packages:\n     6.0s  b\n     3.0s  a\n\nSlowest tests:\n     5.0s  b TestParallel\n     2.0s  a TestSlow\n"
	if out.String() != want {
		t.Errorf("got%s\nwant%s", out.String(), want)
	}
}
