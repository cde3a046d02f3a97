package restore

import (
	"errors"
	"testing"

	"github.com/streambus/streambus/broker/internal/tier/backup"
	"github.com/streambus/streambus/engine/disk"
)

// A restore empties its directory, so it accepts one with files only if an interrupted restore has left them.
func TestRestoreEmptiesOnlyItsOwnDirectory(t *testing.T) {
	fsys := disk.NewMem()
	if err := errors.Join(fsys.MkdirAll("/d/t-0"), fsys.MkdirAll("/d/"+lostAndFound)); err != nil {
		t.Fatal(err)
	}
	if err := checkTarget(fsys, "/d"); !errors.Is(err, backup.ErrRefused) {
		t.Errorf("a directory with a log: %v", err)
	}
	if err := errors.Join(disk.ReplaceFile(fsys, "/d/"+MarkerName, nil), checkTarget(fsys, "/d")); err != nil {
		t.Errorf("a directory with a log and the marker: %v", err)
	}
	if err := clearDir(fsys, "/d", MarkerName, lostAndFound); err != nil {
		t.Fatal(err)
	}
	if left, err := fsys.ReadDir("/d"); err != nil || len(left) != 2 || CheckComplete(fsys, "/d") == nil {
		t.Errorf("left %v, want the marker and %s: %v", left, lostAndFound, err)
	}
}
