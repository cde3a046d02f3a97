package cluster

import "golang.org/x/sys/unix"

// isStopped reports whether a signal has stopped the process.
func isStopped(pid int) (bool, error) {
	const stopped = 4 // SSTOP in <sys/proc.h>
	info, err := unix.SysctlKinfoProc("kern.proc.pid", pid)
	if err != nil {
		return false, err
	}
	return info.Proc.P_stat == stopped, nil
}
