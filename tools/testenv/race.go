package testenv

import (
	"flag"
	"path"
	"reflect"
	"runtime"
	"strings"
	"testing"
)

// LimitRace restricts the per-commit race run of a package to the given tests. It is for packages whose tests repeat
// the same concurrency in many scenarios; the nightly race run has them all. Call it from TestMain before the flags are
// parsed; an explicit -run still wins.
func LimitRace(tests ...func(*testing.T)) {
	if !Race || Nightly() {
		return
	}
	var names []string
	for _, test := range tests {
		qualified := runtime.FuncForPC(reflect.ValueOf(test).Pointer()).Name()
		names = append(names, strings.TrimPrefix(path.Ext(qualified), "."))
	}
	if err := flag.Set("test.run", "^("+strings.Join(names, "|")+")$"); err != nil {
		panic(err)
	}
}
