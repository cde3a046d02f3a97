package bucket

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
)

// Check tests that a store does what tiered storage needs, and on success leaves content, which must not be empty, in
// the object name. The warning, if any, describes a flaw that the broker can work with.
func Check(ctx context.Context, s Store, name string, content []byte) (warning string, err error) {
	scratch := name + ".check"
	wrong := Bytes(content)
	wrong.MD5[0]++
	if s.Put(ctx, scratch, wrong) == nil {
		warning = "the store accepts an upload with a wrong Content-MD5, so corruption in transit is detected only by a read"
	}
	if err := s.Put(ctx, scratch, Bytes(content)); err != nil {
		return "", err
	}
	half := len(content) / 2
	got := make([]byte, len(content)-half)
	if err := ReadAt(ctx, s, scratch, got, int64(half)); err != nil {
		return "", err
	}
	if !bytes.Equal(got, content[half:]) {
		return "", fmt.Errorf("a ranged read of %s returned other bytes than were written", scratch)
	}
	if err := Confirm(ctx, s, scratch, int64(len(content))); err != nil {
		return "", err
	}
	listed, err := Objects(ctx, s, path.Dir(name)+"/")
	if err != nil {
		return "", err
	}
	if !slices.Contains(listed, Object{scratch, int64(len(content))}) {
		return "", errors.New("a listing lacks an object that was just written; the store must be strongly consistent")
	}
	if err := s.Delete(ctx, scratch); err != nil {
		return "", err
	}
	return warning, s.Put(ctx, name, Bytes(content))
}
