package codec

import (
	"bytes"
	"io"

	"github.com/streambus/streambus/engine/batch"
)

// gzipWindow is the size of the pieces that a Reader yields for gzip.
const gzipWindow = 32 << 10

// Reader decompresses records incrementally, and implements batch.Pieces. It yields gzip, lz4 and snappy-java's stream
// in windows of 32 KiB to 4 MiB, which stay in the CPU cache. It yields raw snappy and zstd in one piece, which is
// faster in those libraries.
//
//	err := r.Reset(b.Codec(), b.Records(), 16<<20)
//	s := b.Scan(r)
//	for s.Next() { … }
//	r.Free(1 << 20)
//
// The zero value is ready for Reset. A Reader is not safe for concurrent use. When reused, it allocates only gzip's
// Huffman tables.
type Reader struct {
	codec   batch.Codec
	mode    mode
	src     []byte // the remaining input
	limit   int
	left    int // the part of limit that is not used yet
	bufSize int
	buf     []byte
	stream  bool // the input is snappy-java's stream format
	lz4     lz4Blocks
	gzip    *gunzipper
	done    bool // all pieces were returned, or an error occurred
}

// Reset starts reading src, which may decompress to at most limit bytes and must not change until Free. Errors:
// ErrCorrupt (also for an unknown codec), and ErrTooLarge if the declared sizes exceed the limit.
func (r *Reader) Reset(c batch.Codec, src []byte, limit int) error {
	return r.reset(c, src, limit, mode{})
}

func (r *Reader) reset(c batch.Codec, src []byte, limit int, m mode) error {
	r.Free(cap(r.buf))
	r.mode = m
	r.codec, r.src, r.limit, r.left, r.done = c, src, limit, limit, false
	var err error
	switch c {
	case batch.None:
		r.bufSize = 0
		if len(src) > limit {
			err = tooLarge(limit)
		}
	case batch.Gzip:
		r.bufSize = gzipWindow
	case batch.Snappy:
		r.stream = bytes.HasPrefix(src, xerialMagic)
		if r.stream {
			r.src, err = trimSnappyStream(src, &r.mode)
		}
		if err == nil {
			r.bufSize, err = snappyBufferSize(r.src, limit)
		}
	case batch.LZ4:
		r.lz4.src = src
		r.bufSize, err = lz4BufferSize(src, limit)
	case batch.Zstd:
		r.src = trimZstd(src, &r.mode)
		if r.bufSize, err = zstdBufferSize(r.src, limit); err == nil {
			r.bufSize += zstdSlack
		}
	default:
		err = corrupt("codec %d is unknown", c)
	}
	r.done = err != nil
	return err
}

// BufferSize returns the bytes that the first Next allocates for pieces, excluding the decoder's tables. For lz4 it is
// based on the first frame.
func (r *Reader) BufferSize() int { return r.bufSize }

// Free drops the reference to the input, and the buffer too if it is larger than keep bytes.
func (r *Reader) Free(keep int) {
	if r.gzip != nil {
		r.gzip.free()
		r.gzip = nil
	}
	r.src, r.lz4, r.done = nil, lz4Blocks{}, true
	if cap(r.buf) > keep {
		r.buf = nil
	}
}

// Next returns the next piece, which is valid until the next call. Errors: io.EOF after the last piece, once all
// checksums have been verified; ErrCorrupt; ErrTooLarge.
func (r *Reader) Next() ([]byte, error) {
	if r.done {
		return nil, io.EOF
	}
	if cap(r.buf) < r.bufSize {
		r.buf = make([]byte, r.bufSize)
	}
	piece, err := r.next()
	if err != nil {
		r.done = true
		return nil, err
	}
	r.left -= len(piece)
	if r.left < 0 {
		r.done = true
		return nil, tooLarge(r.limit)
	}
	return piece, nil
}

func (r *Reader) next() ([]byte, error) {
	switch r.codec {
	case batch.Gzip:
		return r.nextGzip()
	case batch.Snappy:
		return r.nextSnappy()
	case batch.LZ4:
		return r.nextLZ4()
	case batch.Zstd:
		r.done = true
		return zstdInto(r.buf[:0], r.src, r.bufSize-zstdSlack, r.limit)
	}
	r.done = true
	return r.src, nil
}

func (r *Reader) nextGzip() ([]byte, error) {
	if r.gzip == nil {
		r.gzip = gunzippers.Get().(*gunzipper)
		if err := r.gzip.start(r.src, &r.mode); err != nil {
			return nil, err
		}
	}
	n, err := r.gzip.read(r.buf[:gzipWindow], &r.mode)
	return r.buf[:n], err
}

func (r *Reader) nextSnappy() ([]byte, error) {
	block := r.src
	if r.stream {
		var err error
		if block, r.src, err = cutSnappyBlock(r.src); err != nil {
			return nil, err
		}
	} else {
		r.done = true
	}
	return decodeSnappyBlock(r.buf[:0], 0, block, r.left, &r.mode)
}

func (r *Reader) nextLZ4() ([]byte, error) {
	block, stored, err := r.lz4.next(r.left, &r.mode)
	if err != nil {
		return nil, err
	}
	if stored { // uncompressed
		r.lz4.decoded(block, &r.mode)
		return block, nil
	}
	out, err := r.lz4.frame.appendBlock(r.buf[:0], 0, block, false, r.left, &r.mode)
	if err != nil {
		return nil, err
	}
	r.buf = out[:0]
	r.lz4.decoded(out, &r.mode)
	return out, nil
}
