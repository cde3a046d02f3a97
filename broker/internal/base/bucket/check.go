package bucket

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"
)

// Cloudflare R2 and Google Cloud Storage accept one write per second to a name.
const (
	throttledPause    = 1100 * time.Millisecond
	throttledAttempts = 5
)

// Check tests that a store does what tiered storage needs, and on success leaves content, which must not be empty, in
// the object name. The warning, if any, describes flaws that the broker can work with.
func Check(ctx context.Context, s Store, name string, content []byte) (warning string, err error) {
	c := &check{store: s, scratch: name + ".check", content: content}
	for _, step := range []func(context.Context) error{
		c.putCorrupt, c.put(c.scratch), c.readRange, c.confirm, c.list, c.readMissing, c.delete, c.put(name),
	} {
		// Only the step is repeated: starting over would write the same name too often again.
		err := step(ctx)
		for n := 1; n < throttledAttempts && errors.Is(err, ErrThrottled); n++ {
			select {
			case <-time.After(throttledPause):
				err = step(ctx)
			case <-ctx.Done():
				err = context.Cause(ctx)
			}
		}
		if err != nil {
			return "", err
		}
	}
	return strings.Join(c.flaws, "; "), nil
}

// check has the steps of Check.
type check struct {
	store   Store
	scratch string
	content []byte
	flaws   []string
}

func (c *check) putCorrupt(ctx context.Context) error {
	wrong := Bytes(c.content)
	wrong.MD5[0]++
	if c.store.Put(ctx, c.scratch, wrong) == nil {
		c.flaws = append(c.flaws, "the store accepts an upload with a wrong Content-MD5, so corruption in transit is detected only by a read")
	}
	return nil
}

func (c *check) put(name string) func(context.Context) error {
	return func(ctx context.Context) error { return c.store.Put(ctx, name, Bytes(c.content)) }
}

func (c *check) readRange(ctx context.Context) error {
	half := len(c.content) / 2
	got := make([]byte, len(c.content)-half)
	if err := ReadAt(ctx, c.store, c.scratch, got, int64(half)); err != nil {
		return err
	}
	if !bytes.Equal(got, c.content[half:]) {
		return fmt.Errorf("a ranged read of %s returned other bytes than were written", c.scratch)
	}
	return nil
}

func (c *check) confirm(ctx context.Context) error {
	return Confirm(ctx, c.store, c.scratch, int64(len(c.content)))
}

func (c *check) list(ctx context.Context) error {
	listed, err := Objects(ctx, c.store, path.Dir(c.scratch)+"/")
	if err == nil && !slices.Contains(listed, Object{Name: c.scratch, Size: int64(len(c.content))}) {
		return errors.New("a listing lacks an object that was just written; the store must be strongly consistent")
	}
	return err
}

func (c *check) readMissing(ctx context.Context) error {
	if errors.Is(Confirm(ctx, c.store, c.scratch+".missing", 1), ErrRejected) {
		c.flaws = append(c.flaws, "the store denies access to a missing object instead of reporting it missing, so a lost object "+
			"is not uploaded again; allow s3:ListBucket without a condition on the prefix")
	}
	return nil
}

func (c *check) delete(ctx context.Context) error { return c.store.Delete(ctx, c.scratch) }
