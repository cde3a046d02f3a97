package inspect

import "github.com/streambus/streambus/engine/internal/erased"

// erased shows a log's record of what compaction has removed.
func (r *run) erased(name string) error {
	w, err := r.open(name)
	if err != nil {
		return err
	}
	defer w.close()
	b, err := w.bytes(0, int(min(w.size, erased.MaxBytes+1)))
	if err != nil {
		return r.unreadable(w, 0, err)
	}
	f, err := erased.Parse(b)
	if err != nil {
		return r.corrupt(at(name, 0, w.size), "%v; the next start replaces it", err)
	}
	if !r.show() {
		return nil
	}
	return r.row(name, "erased", Field{"log", f.Log}, Field{"compacted", int64(f.Compacted)}, Field{"deletes", int64(f.Deletes)},
		Field{"producers", int64(f.Producers)}, Field{"required", int64(f.Required)})
}
