package logdir

import (
	"path"
	"regexp"
)

// TruncatedSuffix follows the log's name in the SetAsideName of truncated records.
const TruncatedSuffix = ".truncated"

var (
	fragmentDirName  = regexp.MustCompile(`^(.+-\d+)(\` + TruncatedSuffix + `)?\.\d+$`)
	fragmentFileName = regexp.MustCompile(`^(\d{20}\.log|log\.keep\.tmp)$`)
)

// FragmentOf returns the log of a directory in SetAsideDir that has no KeepFile, and holds only what recovery or a truncation
// has cut off that log's end. ok is false for any other directory, and if SetAsideName may have shortened the name.
func (f Dir) FragmentOf() (log string, ok bool) {
	name := fragmentDirName.FindStringSubmatch(path.Base(f.Path))
	if name == nil || len(name[0]) >= maxName {
		return "", false
	}
	entries, err := f.FS.ReadDir(f.Path)
	for _, e := range entries {
		if e.Dir || !fragmentFileName.MatchString(e.Name) {
			return "", false
		}
	}
	return name[1], err == nil
}
