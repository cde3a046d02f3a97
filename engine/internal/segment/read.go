package segment

import (
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
)

// ReadBatch reads the batch at pos in a file of the given size. It returns nil if the batch is incomplete or corrupt.
func ReadBatch(f disk.File, pos, size int64) (batch.Batch, error) {
	var h [batch.HeaderSize]byte
	if size-pos < int64(len(h)) {
		return nil, nil
	}
	if err := disk.ReadFull(f, h[:], pos); err != nil {
		return nil, err
	}
	n, err := batch.SizeOf(h[:])
	if err != nil || n > size-pos {
		return nil, nil
	}
	buf := make([]byte, n)
	if err := disk.ReadFull(f, buf, pos); err != nil {
		return nil, err
	}
	b, err := batch.First(buf)
	if err != nil || b.Check() != nil {
		return nil, nil
	}
	return b, nil
}
