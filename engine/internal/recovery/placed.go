package recovery

import (
	"bytes"
	"errors"
	"io/fs"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/commit"
	"github.com/streambus/streambus/engine/internal/segment"
)

// confirm checks the batches that the last frame places, if no mark proves that its flush completed (commit.C7). If one
// is incomplete in its segment, no part of the frame was acknowledged, and the error is commit.ErrTorn. Otherwise
// confirm writes them again and syncs them. A killed process may have left them in the page cache or the disk's cache,
// and a failed sync in clean pages, which a sync alone would skip (disk.D3).
func (r *recovery) confirm(at commit.LSN, entries []commit.Entry) error {
	var names []string
	byFile := map[string][]*commit.Entry{}
	for i := range entries {
		e := &entries[i]
		if !e.Unconfirmed {
			continue
		}
		dir, exists := r.dirs[e.Log]
		if s := r.Logs[e.Log]; !exists || r.Corrupt[e.Log] != nil || covered(&s, at, e) {
			continue
		}
		name := r.logDir(dir).File(e.Segment)
		if byFile[name] == nil {
			names = append(names, name)
		}
		byFile[name] = append(byFile[name], e)
	}
	for _, name := range names {
		f, err := r.o.FS.Open(name)
		if errors.Is(err, fs.ErrNotExist) {
			return commit.ErrTorn // an earlier recovery removed the segment and crashed before its checkpoint
		} else if err != nil {
			return err
		}
		if err := errors.Join(confirmFile(f, byFile[name]), f.Close()); err != nil {
			return err
		}
	}
	return nil
}

func confirmFile(f disk.File, placed []*commit.Entry) error {
	size, err := f.Size()
	if err != nil {
		return err
	}
	for _, e := range placed {
		if e.Position+e.Size() > size {
			return commit.ErrTorn
		}
		b, err := segment.ReadBatch(f, e.Position, size)
		if disk.IsUnreadable(err) {
			continue // it may have been acknowledged; a read of its log reports the corruption
		} else if err != nil {
			return err
		}
		if b == nil || !bytes.Equal(b[:batch.HeaderSize], e.Batch) {
			return commit.ErrTorn
		}
		if err := f.WriteVec([][]byte{b}, e.Position); err != nil {
			return err
		}
	}
	return f.Sync()
}

// settleFile makes the current size of the last segment final, in a log that placed batches. The truncation waits for
// direct writes of a killed process, and the sync covers padding that Close has removed. The file keeps its
// modification time, which retention may use.
func settleFile(f disk.File, size int64) error {
	_, modified, undated := disk.Times(f)
	if err := f.Truncate(size); err != nil {
		return err
	}
	if undated == nil {
		_ = disk.SetModified(f, modified) // on failure its records are only retained longer
	}
	return f.Sync()
}
