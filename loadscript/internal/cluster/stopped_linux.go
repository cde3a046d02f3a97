package cluster

import "github.com/prometheus/procfs"

// isStopped reports whether a signal has stopped the process.
func isStopped(pid int) (bool, error) {
	proc, err := procfs.NewProc(pid)
	if err != nil {
		return false, err
	}
	stat, err := proc.Stat()
	return stat.State == "T", err
}
