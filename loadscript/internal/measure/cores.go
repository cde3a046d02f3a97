package measure

import (
	"os"
	"runtime"

	"github.com/streambus/streambus/internal/cgroup"
)

// UsableCores returns how many cores this process can keep busy. GOMAXPROCS alone does not tell, because the runtime
// rounds a cgroup's quota up, and to at least 2.
func UsableCores() float64 {
	return min(float64(min(runtime.NumCPU(), runtime.GOMAXPROCS(0))), cgroup.CPUQuota(os.DirFS("/")))
}
