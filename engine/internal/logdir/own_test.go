package logdir

import (
	"testing"

	"github.com/streambus/streambus/engine/disk"
)

// A start deletes a directory that has the name of a dropped log only if its contents agree.
func TestDroppedNeedsMoreThanAName(t *testing.T) {
	for _, c := range []struct {
		name string
		fill func(Dir) error
		want Kind
	}{
		{"its own ID", func(d Dir) error { return d.Make(7, 0) }, Dropped},
		{"another log's ID", func(d Dir) error { return d.Make(8, 0) }, MaybeLog},
		{"a directory with a segment's name", func(d Dir) error { return d.FS.MkdirAll(d.File(0)) }, MaybeLog},
	} {
		mem := disk.NewMem()
		if err := c.fill(In(mem, "/d", "7.deleted")); err != nil {
			t.Fatal(err)
		}
		if kind, err := Classify(mem, "/d", disk.Entry{Name: "7.deleted", Dir: true}); kind != c.want || err != nil {
			t.Errorf("with %s: kind %d, want %d: %v", c.name, kind, c.want, err)
		}
	}
}
