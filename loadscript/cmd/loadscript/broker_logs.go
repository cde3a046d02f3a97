package main

import (
	"os"
	"path/filepath"

	"github.com/streambus/streambus/loadscript/internal/cluster"
)

// earlierLogs holds the paths of an earlier run's broker logs. The brokers start before a run knows whether it is refused,
// so these logs wait under another name until then. Errors are ignored: a log is no reason to fail a run.
type earlierLogs []string

const earlierSuffix = ".earlier"

// setAsideLogs renames the logs in dir that a cluster of that many nodes would replace.
func setAsideLogs(dir string, nodes int) (logs earlierLogs) {
	if dir == "" {
		return nil
	}
	for id := 1; id <= max(nodes, 1); id++ {
		path := cluster.LogFile(filepath.Join(dir, brokerLog), id)
		info, err := os.Lstat(path)
		if err != nil || !info.Mode().IsRegular() {
			continue
		}
		if err := os.Rename(path, path+earlierSuffix); err == nil {
			logs = append(logs, path)
		}
	}
	return logs
}

// discard deletes the logs.
func (l *earlierLogs) discard() {
	for _, path := range *l {
		_ = os.Remove(path + earlierSuffix)
	}
	*l = nil
}

// restore puts the logs back, unless they have been discarded.
func (l *earlierLogs) restore() {
	for _, path := range *l {
		_ = os.Rename(path+earlierSuffix, path)
	}
}
