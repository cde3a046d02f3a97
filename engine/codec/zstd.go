package codec

import (
	"errors"
	"io"
	"slices"
	"sync"

	"github.com/klauspost/compress/zstd"
)

const (
	// zstdWindow is the largest window that is accepted. It costs no memory, because a whole frame is decoded into the
	// output. The output limit must therefore not restrict the window, as WithDecoderMaxMemory would: Java's producer
	// declares a 2 MiB window for a 100-byte batch.
	zstdWindow      = 128 << 20
	zstdWriteWindow = 1 << 20
	zstdBlock       = 128 << 10      // maximum decompressed block size
	zstdSlack       = zstdBlock + 64 // one block, plus what the library's copies may write past it

	// The first bytes of the magic numbers.
	zstdMagicStart     = 0x28
	zstdSkippableStart = 0x50
)

var zstdDecoders = sync.Pool{New: func() any {
	d, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true), zstd.WithDecoderMaxMemory(MaxLimit),
		zstd.WithDecoderMaxWindow(zstdWindow), zstd.WithDecodeAllCapLimit(true))
	must(err)
	return d
}}

// decodeZstd sizes its buffer from the block headers, because Java's producer omits the frame's content size.
//
// The library reports a block that does not fit like any other corruption. The buffer therefore has one extra block: a
// failure beyond the computed size is an overflow, and an earlier one is corruption.
func decodeZstd(dst, src []byte, limit int) ([]byte, error) {
	bufSize, err := zstdBufferSize(src, limit)
	if err != nil {
		return nil, err
	}
	return zstdInto(dst, src, bufSize, limit)
}

// zstdInto decodes into a buffer of the size that zstdBufferSize returned.
func zstdInto(dst, src []byte, bufSize, limit int) ([]byte, error) {
	d := zstdDecoders.Get().(*zstd.Decoder)
	defer zstdDecoders.Put(d)
	begin := len(dst)
	dst = slices.Grow(dst, bufSize+zstdSlack)
	out, err := d.DecodeAll(src, dst[begin:begin:begin+bufSize+zstdSlack])
	switch {
	case err == nil && len(out) <= bufSize:
		return append(dst, out...), nil // the library may have moved it; where it has not, this copies a slice onto itself
	case bufSize == limit && (err == nil || len(out) > bufSize || errors.Is(err, zstd.ErrDecoderSizeExceeded)):
		return nil, tooLarge(limit)
	}
	return nil, corrupt("zstd: %v", err)
}

// zstdBufferSize returns an upper bound of the decompressed size, capped at limit. It rejects frames whose declared
// sizes exceed the limit.
func zstdBufferSize(src []byte, limit int) (int, error) {
	if len(src) == 0 {
		return 0, corrupt("zstd: no frame")
	}
	claimed, bound := uint64(0), 0
	for rest := src; len(rest) > 0; {
		var h zstd.Header
		if err := h.Decode(rest); err != nil {
			return 0, corrupt("zstd header: %v", err)
		}
		claimed += h.FrameContentSize
		if h.FrameContentSize > uint64(limit) || claimed > uint64(limit) {
			return 0, tooLarge(limit)
		}
		size, held, ok := zstdFrame(rest, &h)
		if !ok {
			return 0, corrupt("zstd: truncated frame")
		}
		if h.HasFCS {
			held = min(held, int(h.FrameContentSize))
		}
		rest = rest[size:]
		bound = min(bound+held, limit)
	}
	return bound, nil
}

// trimZstd returns the part of src that is decoded. Kafka ignores a last frame that is cut off before it has any content,
// if a whole frame precedes it.
func trimZstd(src []byte, m *mode) []byte {
	for at := 0; m.strict && at < len(src); {
		var h zstd.Header
		err := h.Decode(src[at:])
		if err == nil {
			if size, _, whole := zstdFrame(src[at:], &h); whole {
				at += size
				continue
			}
		}

		// The library reports fewer than four bytes as a short header, even if they begin no magic number.
		inHeader := errors.Is(err, io.ErrUnexpectedEOF) && (src[at] == zstdMagicStart || src[at]&0xf0 == zstdSkippableStart)
		empty := inHeader || (err == nil && (h.Skippable || !h.FirstBlock.OK))
		if at > 0 && empty && m.tolerate() {
			return src[:at]
		}
		break
	}
	return src
}

// zstdFrame returns a frame's length and maximum decompressed size, from its block headers (RFC 8878, 3.1.1.2). ok is
// false if the frame is truncated.
//
//	bits   0        1..2                           3..23
//	       last     0 raw, 1 RLE, 2 compressed     size (for RLE: the repeat count of the one byte that follows)
func zstdFrame(src []byte, h *zstd.Header) (size, held int, ok bool) {
	if h.Skippable {
		size = h.HeaderSize + int(h.SkippableSize)
		return size, 0, size <= len(src)
	}

	for size = h.HeaderSize; ; {
		if len(src)-size < 3 {
			return 0, 0, false
		}
		word := int(src[size]) | int(src[size+1])<<8 | int(src[size+2])<<16
		n := word >> 3
		switch word >> 1 & 3 {
		case 0:
			held += n
		case 1:
			held += n
			n = 1
		default:
			held += zstdBlock
		}
		size += 3 + n
		if word&1 != 0 {
			break
		}
	}

	if h.HasCheckSum {
		size += 4
	}
	return size, held, size <= len(src)
}

var zstdEncoders pools[zstd.EncoderLevel]

func encodeZstd(dst, src []byte, level zstd.EncoderLevel) []byte {
	pool := zstdEncoders.at(level)
	e, ok := pool.Get().(*zstd.Encoder)
	if !ok {
		var err error
		e, err = zstd.NewWriter(nil, zstd.WithEncoderLevel(level), zstd.WithEncoderConcurrency(1), zstd.WithLowerEncoderMem(true),
			zstd.WithWindowSize(zstdWriteWindow), zstd.WithZeroFrames(true), zstd.WithEncoderCRC(false))
		must(err)
	}
	defer pool.Put(e)
	return e.EncodeAll(src, dst)
}
