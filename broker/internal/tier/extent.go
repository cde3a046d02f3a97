package tier

import (
	"context"
	"hash/crc32"
	"io"
	"sync"

	"github.com/streambus/streambus/broker/internal/tier/format"
)

var (
	chunkBuffers = sync.Pool{New: func() any { return new([]byte) }}
	castagnoli   = crc32.MakeTable(crc32.Castagnoli)
)

// extentReader reads an extent of the local log, a chunk at a time.
type extentReader struct {
	ctx    context.Context
	log    localLog
	rest   extent
	buf    *[]byte
	unread []byte // whole batches after fill
	sum    uint32 // of everything that fill has read
}

// fill reads the next batches. Errors: errChanged, the engine's, the context's.
func (r *extentReader) fill() error {
	if err := r.log.PaceUpload(r.ctx, int(min(r.rest.size, format.ChunkBytes))); err != nil {
		return err
	}
	span, err := r.log.Read(r.rest.base, r.rest.end, format.ChunkBytes)
	if err != nil {
		return err
	}
	defer span.Release()
	if span.Next() <= r.rest.base || int64(span.Size()) > r.rest.size {
		return errChanged
	}
	if *r.buf, err = span.AppendTo((*r.buf)[:0]); err != nil {
		return err
	}
	r.unread, r.sum = *r.buf, crc32.Update(r.sum, castagnoli, *r.buf)
	r.rest.base, r.rest.size = span.Next(), r.rest.size-int64(span.Size())
	return nil
}

func (r *extentReader) Read(p []byte) (int, error) {
	for len(r.unread) == 0 {
		if r.rest.size == 0 {
			return 0, io.EOF
		}
		if err := r.fill(); err != nil {
			return 0, err
		}
	}
	n := copy(p, r.unread)
	r.unread = r.unread[n:]
	return n, nil
}
