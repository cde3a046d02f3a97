//go:build !linux

package measure

import (
	"encoding/binary"
	"syscall"
)

// machine returns the kernel version, the CPU model and the memory size, or zero values where unknown.
func machine() (kernel, cpu string, memory int64) {
	kernel, _ = syscall.Sysctl("kern.osrelease") // an unknown name yields ""
	cpu, _ = syscall.Sysctl("machdep.cpu.brand_string")
	var size [8]byte
	raw, _ := syscall.Sysctl("hw.memsize") // a binary number, from which Sysctl strips a trailing zero byte
	copy(size[:], raw)
	return kernel, cpu, int64(binary.LittleEndian.Uint64(size[:]))
}
