package logdir

import (
	"bytes"
	"errors"
	"syscall"
	"testing"
)

func TestReadAround(t *testing.T) {
	file := bytes.Repeat([]byte{7}, 5*pageSize)
	failWith := func(err error) func([]byte, int64) error {
		return func(p []byte, pos int64) error {
			copy(p, file[pos:])
			if pos < 3*pageSize && pos+int64(len(p)) > 2*pageSize {
				return err
			}
			return nil
		}
	}
	got, want := make([]byte, len(file)-100), bytes.Clone(file)
	clear(want[2*pageSize : 3*pageSize])
	if n, err := readAround(failWith(syscall.EIO), got, 100); err != nil || n != pageSize || !bytes.Equal(got, want[100:]) {
		t.Errorf("with one bad page: %d bytes are unreadable, error %v; want the other pages intact", n, err)
	}
	if _, err := readAround(failWith(syscall.ENOMEM), got, 100); !errors.Is(err, syscall.ENOMEM) {
		t.Errorf("without memory: %v; the bytes may be intact", err)
	}
}
