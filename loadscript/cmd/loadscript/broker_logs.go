package main

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"

	"github.com/streambus/streambus/loadscript/internal/cluster"
	"github.com/streambus/streambus/loadscript/internal/output"
)

// earlierLogs holds the paths of an earlier run's broker logs. The brokers start before a run knows whether it is refused,
// so these logs wait under another name until then. Errors are ignored: a log is no reason to fail a run.
type earlierLogs []string

const earlierSuffix = ".loadscript-earlier"

// brokerLog is the embedded broker's log file in the results directory.
const brokerLog = "broker.log"

var ownLog = regexp.MustCompile("^" + regexp.QuoteMeta(cluster.LogHeader))

// chooseLog returns the log file for a cluster of that many nodes. If the usual name would replace a file that loadscript
// cannot tell from the user's, such as the log of an earlier release, it takes another.
func chooseLog(dir string, nodes int) (string, error) {
	var foreign string
	for _, name := range []string{brokerLog, "loadscript-" + brokerLog} {
		log := filepath.Join(cmp.Or(dir, os.TempDir()), name)
		paths := logFiles(log, nodes)
		i := slices.IndexFunc(paths, func(path string) bool { return !output.Replaceable(path, ownLog) })
		if i < 0 {
			return log, nil
		}
		foreign = paths[i]
	}
	return "", fmt.Errorf("the broker's log would replace %s, which is not from an earlier run: move it, or choose another directory with --out", foreign)
}

func logFiles(log string, nodes int) (paths []string) {
	for id := 1; id <= max(nodes, 1); id++ {
		paths = append(paths, cluster.LogFile(log, id))
	}
	return paths
}

// setAsideLogs renames the logs that a cluster of that many nodes would replace.
func setAsideLogs(log string, nodes int) (logs earlierLogs) {
	for _, path := range logFiles(log, nodes) {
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
