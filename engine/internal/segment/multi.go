package segment

import "github.com/streambus/streambus/engine/disk"

// SyncAll syncs the segments together and releases them.
func SyncAll(fs disk.FS, segs []*Segment) error {
	files := make([]disk.File, len(segs))
	for i, s := range segs {
		files[i] = s.File()
	}
	err := disk.SyncAll(fs, files)
	for _, s := range segs {
		if rerr := s.Release(); err == nil {
			err = rerr
		}
	}
	return err
}

// ReleaseAll releases segments and ignores errors. Use it after reading, or after an earlier error.
func ReleaseAll(segs []*Segment) {
	for _, s := range segs {
		_ = s.Release()
	}
}
