package commit

import (
	"errors"
	"fmt"
	"io/fs"

	"github.com/streambus/streambus/engine/disk"
)

// AmendmentSuffix is appended to a checkpoint's name to name its amendment. An amendment holds newer states of some
// of the checkpoint's logs, so that the engine can update those without rewriting the others. The result is as valid
// as a checkpoint that captured those logs later than the rest.
//
// The amendment has the format of a checkpoint, with the same lsn, nextLog and file. It counts only if the checkpoint has one
// byte of any value after its last log, outside the CRC. That mark is written once the amendment is durable. So a new
// checkpoint atomically supersedes the amendment, a lost amendment is noticed, and a release without amendments refuses the
// checkpoint instead of using outdated states.
const AmendmentSuffix = ".amendment"

// WriteAmendment replaces the amendment of a checkpoint durably. size is the checkpoint's length without the mark.
func WriteAmendment(d disk.FS, checkpoint string, size int64, amendment *Checkpoint) error {
	if err := WriteCheckpoint(d, checkpoint+AmendmentSuffix, amendment); err != nil {
		return err
	}
	f, err := d.Open(checkpoint)
	if err != nil {
		return err
	}

	now, err := f.Size()
	if err == nil && now == size {
		if err = f.WriteVec([][]byte{{'+'}}, size); err == nil {
			err = f.Sync()
		}
	}
	return errors.Join(err, f.Close())
}

// parseMarked is ParseCheckpoint for a file that may have the mark.
func parseMarked(b []byte) (c *Checkpoint, marked bool, err error) {
	if c, err = ParseCheckpoint(b); errors.Is(err, ErrCorrupt) && len(b) > 0 {
		if c, err := ParseCheckpoint(b[:len(b)-1]); err == nil {
			return c, true, nil
		}
	}
	return c, false, err
}

// readAmendment applies the amendment of a marked checkpoint. Errors: ErrCorrupt, I/O errors.
func (c *Checkpoint) readAmendment(d disk.FS, name string) error {
	b, err := disk.ReadFile(d, name, maxCheckpoint)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, disk.ErrOversized) {
		return fmt.Errorf("%w: the checkpoint needs its amendment: %v", ErrCorrupt, err)
	} else if err != nil {
		return err
	}
	amendment, err := ParseCheckpoint(b)
	if err == nil {
		err = c.amend(amendment)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	return nil
}

// amend replaces the states of the amendment's logs. Errors: ErrCorrupt.
func (c *Checkpoint) amend(amendment *Checkpoint) error {
	newer := map[uint64]LogState{}
	for _, s := range amendment.Logs {
		newer[s.ID] = s
	}
	for i, old := range c.Logs {
		if s, ok := newer[old.ID]; ok && s.Name == old.Name {
			c.Logs[i] = s
			delete(newer, old.ID)
		}
	}
	if len(newer) > 0 || amendment.LSN != c.LSN || amendment.NextLog != c.NextLog || amendment.File != c.File || c.Clean {
		return fmt.Errorf("%w: it amends another checkpoint", ErrCorrupt)
	}
	return nil
}
