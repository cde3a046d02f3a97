package testenv

import (
	"flag"
	"strconv"
)

// SetParallel sets the default of -test.parallel, which is otherwise the number of cores. It is for packages whose
// tests mostly wait for timers and sockets. Call it from TestMain before the flags are parsed; an explicit -parallel
// still wins.
func SetParallel(n int) {
	if err := flag.Set("test.parallel", strconv.Itoa(n)); err != nil {
		panic(err)
	}
}
