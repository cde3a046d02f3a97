package commit

import "testing"

// A file is recycled only when the checkpoint covers all of it and does not name it, and another file follows it.
func TestRecycleKeepsWhatRecoveryReads(t *testing.T) {
	for _, c := range []struct {
		name  string
		at    LSN
		named uint32 // the sequence number of a file, plus 1
		kept  int
	}{
		{"inside the first file", 99, 0, 3},
		{"at its end", 100, 0, 2},
		{"at its end, while it was current", 100, 1, 3},
		{"at the end of the last file", 300, 0, 1},
	} {
		s := &supply{used: []*usedFile{{sequence: 0, end: 100}, {sequence: 1, end: 200}, {sequence: 2, end: 300}}}
		s.recycle(c.at, c.named)
		if len(s.used) != c.kept || len(s.spare) != 3-c.kept {
			t.Errorf("a checkpoint %s: %d files are kept and %d are spares, want %d kept", c.name, len(s.used), len(s.spare), c.kept)
		}
	}
}
