package inspect

import "github.com/streambus/streambus/engine/internal/watermark"

// watermarks shows the high watermark checkpoint. Corruption is only a note, because the engine starts without the file.
func (r *run) watermarks(name string) error {
	w, err := r.open(name)
	if err != nil {
		return err
	}
	defer w.close()
	b, err := w.bytes(0, int(min(w.size, watermark.MaxBytes)))
	if err != nil {
		return r.unreadable(w, 0, err)
	}
	entries, err := watermark.Parse(b)
	if err != nil {
		return r.note(at(name, 0, w.size), "%v; the broker ignores it and writes a new one", err)
	}
	if !r.show() {
		return nil
	}
	for _, e := range entries {
		if err := r.row(name, "watermark", Field{"log", e.Log}, Field{"high", int64(e.High)}, Field{"epoch", int64(e.Epoch)}); err != nil {
			return err
		}
	}
	return nil
}
