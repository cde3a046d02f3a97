package main

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"syscall"

	"github.com/streambus/streambus/engine/disk"
)

// keepOwner makes an offline command that root runs create its files for the user of a data directory, whose broker
// could not open root's. Other users cannot give files away, so it warns them.
func keepOwner(stderr io.Writer, dir string) {
	switch owner, proven := dataOwner(dir); {
	case owner == nil || owner.UID == os.Geteuid():
	case os.Geteuid() == 0:
		disk.CreateAs(owner)
	case proven:
		fmt.Fprintf(stderr, "warning: the files in %s belong to user %d, whose broker may be unable to write those that this "+
			"command creates; run it as that user or as root\n", dir, owner.UID)
	}
}

// dataOwner returns the owner of the commit log, which a broker has created; the directory itself may be a volume that
// belongs to root. Without a commit log, it returns the owner of the directory or of its nearest ancestor, and false.
func dataOwner(dir string) (_ *disk.Owner, proven bool) {
	commit, err := filepath.Abs(filepath.Join(dir, "commit"))
	if err != nil {
		return nil, false
	}
	for name := commit; name != filepath.Dir(name); name = filepath.Dir(name) {
		if info, err := os.Stat(name); err == nil {
			st := info.Sys().(*syscall.Stat_t)
			return &disk.Owner{UID: int(st.Uid), GID: int(st.Gid)}, name == commit
		}
	}
	return nil, false
}
