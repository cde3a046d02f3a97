package tier

import (
	"context"
	"errors"
	"fmt"
	"math"

	"github.com/streambus/streambus/broker/internal/bucket"
	"github.com/streambus/streambus/broker/internal/control"
	"github.com/streambus/streambus/broker/internal/tier/format"
)

// defective reports whether an object is missing or corrupt, as opposed to unreachable or of a later format.
func defective(err error) bool {
	return errors.Is(err, bucket.ErrNotFound) || errors.Is(err, bucket.ErrSize) || errors.Is(err, format.ErrCorrupt)
}

// rebuild replaces a defective manifest, or one with a defective page, by uploading its records again. That needs all of
// them in the local log. Otherwise the operator must choose between repairing the object and deleting records (R5).
func (l *leader) rebuild(ctx context.Context, defect error) error {
	first := l.setUnlisted(true)
	at, start := l.pointer(), l.log.Start()
	if start > at.Start {
		if first {
			l.logger.Error("the partition's manifest is missing or corrupt, so its uploads and local retention have stopped. "+
				"Put the object back, or delete the records below the local start offset with `streambus topic trim`",
				"log_start_offset", at.Start, "local_start_offset", start, "err", defect)
		}
		return fmt.Errorf("offsets %d to %d are only in the bucket, and their manifest is unreadable: %w", at.Start, start-1, defect)
	}
	if _, stable := l.log.Ends(); stable < at.End { // a new leader has yet to learn the high watermark
		return defect
	}
	r := &round{leader: l, base: at.Manifest, next: at}
	done, _, err := r.uploadRange(ctx, at.Start, at.End, true, math.MaxInt)
	if err != nil {
		return err
	}
	r.add(done)
	if err := r.finish(ctx, control.Extend); err != nil {
		return err
	}
	l.setUnlisted(false)
	l.logger.Warn("the partition's manifest was missing or corrupt; uploaded its records again from the local log", "err", defect)
	return r.noteOldest(ctx)
}

// setUnlisted reports whether the state has changed. While it is set, the engine neither deletes nor compacts.
func (l *leader) setUnlisted(unlisted bool) (changed bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if changed, l.unlisted = l.unlisted != unlisted, unlisted; unlisted {
		l.log.SetUploaded(0)
	}
	return changed
}
