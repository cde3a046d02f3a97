package measure

import (
	"os"
	"strings"

	"github.com/prometheus/procfs"
)

// machine returns the kernel version, the CPU model and the memory size, or zero values where unknown.
func machine() (kernel, cpu string, memory int64) {
	if b, err := os.ReadFile("/proc/sys/kernel/osrelease"); err == nil {
		kernel = strings.TrimSpace(string(b))
	}
	fs, err := procfs.NewDefaultFS()
	if err != nil {
		return kernel, "", 0
	}
	if cpus, err := fs.CPUInfo(); err == nil && len(cpus) > 0 {
		cpu = cpus[0].ModelName
	}
	if mem, err := fs.Meminfo(); err == nil && mem.MemTotal != nil {
		memory = int64(*mem.MemTotal) * 1024
	}
	return kernel, cpu, memory
}
