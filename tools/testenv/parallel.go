package testenv

import (
	"flag"
	"runtime"
	"strconv"
)

// SetParallel sets the default of -test.parallel, which is otherwise the number of cores. It is for packages whose
// tests mostly wait for timers and sockets. n is the number for two cores: one core gets half, and four or more get
// double, beyond which the tests would exhaust the descriptors. A short run halves that, to leave room for other work.
// Call it from TestMain before the flags are parsed; an explicit -parallel still wins.
func SetParallel(n int) {
	n = n * min(runtime.GOMAXPROCS(0), 4) / 2
	if Short() {
		n /= 2
	}
	if err := flag.Set("test.parallel", strconv.Itoa(max(n, 1))); err != nil {
		panic(err)
	}
}
