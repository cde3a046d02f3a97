package volume

import (
	"errors"
	"io/fs"

	"github.com/streambus/streambus/engine/disk"
)

// The reserve binds only this engine, so another program can fill the disk completely. Retention then could free
// nothing, because it needs a checkpoint and possibly an empty segment. The ballast is an empty file with preallocated
// space, which is released for just those writes. It is never synced, and errors in keeping it are ignored.

// The bounds of the ballast, in bytes. The largest holds a checkpoint of about 40,000 logs.
const (
	minBallast = 16 << 10
	maxBallast = 4 << 20
)

// ballast is the state of the file. Only the holder of the token uses it.
type ballast struct {
	token chan struct{}
	whole bool // the file has its full size
}

func (v *Volume) ballastSize() int64 { return min(v.floor(Metadata), maxBallast) }

// KeepBallast brings the ballast to its full size, unless that would take part of the reserve.
func (v *Volume) KeepBallast() {
	v.ballast.token <- struct{}{}
	defer func() { <-v.ballast.token }()
	size := v.ballastSize()
	if v.ballast.whole || size < minBallast {
		return
	}
	release, ok := v.TryClaim(size, Records)
	if ok {
		err := v.openBallast(func(f disk.File) error { return f.Allocate(size) })
		v.ballast.whole = err == nil
		release()
	}
}

// WithBallast calls write, and if the disk is full, calls it again with the ballast released. It then reallocates as
// much of the ballast as it can at once, before another program takes the space. write must not wait for another
// caller of WithBallast.
func (v *Volume) WithBallast(write func() error) error {
	err := write()
	if !disk.IsFull(err) || disk.SyncFailed(err) || v.ballastSize() < minBallast {
		return err
	}

	v.ballast.token <- struct{}{}
	defer func() { <-v.ballast.token }()
	v.ballast.whole = false
	if v.openBallast(func(f disk.File) error { return f.Truncate(0) }) != nil {
		return err
	}
	err = write()

	// Try ever smaller sizes until one fits. KeepBallast restores the rest later.
	_ = v.openBallast(func(f disk.File) error {
		size := v.ballastSize()
		for size >= minBallast && disk.IsFull(f.Allocate(size)) {
			size -= size / 8
		}
		return nil
	})
	return err
}

// openBallast calls use with the open file, which it creates if necessary.
func (v *Volume) openBallast(use func(disk.File) error) error {
	f, err := v.o.FS.Open(v.o.Ballast)
	if errors.Is(err, fs.ErrNotExist) {
		f, err = v.o.FS.Create(v.o.Ballast)
	}
	if err != nil {
		return err
	}
	return errors.Join(use(f), f.Close())
}
