package codec

import (
	"encoding/binary"
	"errors"
	"io"

	"github.com/pierrec/lz4/v4"
)

// The LZ4 frame (lz4_Frame_format.md 1.6), all integers little-endian:
//
//	0  4    magic            184D2204
//	4  1    FLG              bits 7-6 version 1, 5 blocks independent, 4 block checksums, 3 content size, 2 content checksum,
//	                         1 reserved, 0 dictionary id
//	5  1    BD               bits 6-4 block size: 4 = 64 KiB, 5 = 256 KiB, 6 = 1 MiB, 7 = 4 MiB; the rest reserved
//	6  0|8  content size     uint64
//	.  1    header checksum  bits 15-8 of XXH32 of the bytes from FLG to here
//	.       { size uint32, the top bit says stored uncompressed | size bytes | checksum uint32 if FLG says so } …
//	.  4    end mark         0
//	.  0|4  content checksum XXH32 of what the blocks hold
//
// Frames are taken apart here and only blocks are given to the library, whose own frame reader keeps up to 12 MiB of
// buffers, carries history from one input into the next (C3), and reads what Kafka refuses: legacy frames and blocks
// that depend on each other.
const (
	lz4Magic           = 0x184D2204
	lz4HeaderSize      = 7 // without a content size
	lz4Stored          = 1 << 31
	lz4Version         = 0x40
	lz4VersionMask     = 0xc0
	lz4Independent     = 0x20
	lz4BlockSums       = 0x10
	lz4ContentSize     = 0x08
	lz4ContentSum      = 0x04
	lz4ReservedFLG     = 0x02
	lz4Dictionary      = 0x01
	lz4ReservedBD      = 0x8f
	lz4MaxRatio        = 255 // a byte of match length stands for at most 255 bytes of output
	lz4SmallestBlockID = 4
)

// lz4Frame is a frame's header.
type lz4Frame struct {
	flg     byte
	block   int    // largest block, bytes decompressed
	content uint64 // bytes in the whole frame, if flg has lz4ContentSize
}

// lz4Blocks splits a stream of frames into blocks.
type lz4Blocks struct {
	src    []byte // the remaining input
	frame  lz4Frame
	inside bool   // a frame's header has been read, and its end mark has not
	held   uint64 // decompressed bytes of the frame so far
	sum    xxhash // the checksum of those bytes
}

// next returns the next block. Errors: io.EOF after the last frame; ErrCorrupt; ErrTooLarge for a frame that declares
// more than limit bytes.
func (s *lz4Blocks) next(limit int, m *mode) (block []byte, stored bool, err error) {
	for {
		if !s.inside {
			if len(s.src) == 0 {
				return nil, false, io.EOF
			}
			if s.frame, s.src, err = cutLZ4Header(s.src); err != nil {
				return nil, false, err
			}
			// Kafka ignores the content size, so only the blocks count in strict decoding.
			if !m.strict && s.frame.flg&lz4ContentSize != 0 && s.frame.content > uint64(limit) {
				return nil, false, tooLarge(limit)
			}
			s.inside, s.held, s.sum = true, 0, xxhash{}
		}
		if len(s.src) < 4 {
			return nil, false, corrupt("lz4: frame ends without its end mark")
		}
		word := binary.LittleEndian.Uint32(s.src)
		s.src = s.src[4:]
		// Kafka takes an empty stored block for the end mark.
		ends := word == 0 || (word == lz4Stored && m.tolerate())
		if !ends {
			block, err = s.cut(int(word &^ lz4Stored))
			return block, word&lz4Stored != 0, err
		}
		if err = s.end(m); err != nil {
			return nil, false, err
		}
	}
}

// cut consumes a block of n bytes.
func (s *lz4Blocks) cut(n int) ([]byte, error) {
	if n > s.frame.block || n > len(s.src) {
		return nil, corrupt("lz4: block of %d bytes, the largest allowed has %d and %d are left", n, s.frame.block, len(s.src))
	}
	block := s.src[:n]
	s.src = s.src[n:]
	if s.frame.flg&lz4BlockSums != 0 {
		if len(s.src) < 4 || xxh32(block) != binary.LittleEndian.Uint32(s.src) {
			return nil, corrupt("lz4: block checksum is wrong")
		}
		s.src = s.src[4:]
	}
	return block, nil
}

// decoded must be called with each block's decompressed content.
func (s *lz4Blocks) decoded(plain []byte, m *mode) {
	// Kafka takes a block without content for the end of the input.
	if len(plain) == 0 && m.tolerate() {
		s.src, s.inside = nil, false
	}
	s.held += uint64(len(plain))
	if s.frame.flg&lz4ContentSum != 0 {
		s.sum.write(plain)
	}
}

// end checks the content size and checksum after a frame's end mark.
func (s *lz4Blocks) end(m *mode) error {
	s.inside = false
	if s.frame.flg&lz4ContentSize != 0 && s.held != s.frame.content && !m.tolerate() {
		return corrupt("lz4: frame holds %d bytes, it says %d", s.held, s.frame.content)
	}
	if s.frame.flg&lz4ContentSum != 0 {
		if len(s.src) < 4 || (s.sum.sum() != binary.LittleEndian.Uint32(s.src) && !m.tolerate()) {
			return corrupt("lz4: content checksum is wrong")
		}
		s.src = s.src[4:]
	}

	// Kafka reads only the first frame.
	if len(s.src) > 0 && m.tolerate() {
		s.src = nil
	}
	return nil
}

func decodeLZ4(dst, src []byte, limit int, m *mode) ([]byte, error) {
	if len(src) == 0 {
		return nil, errNoLZ4
	}
	s := lz4Blocks{src: src}
	for begin := len(dst); ; {
		left := limit - (len(dst) - begin)
		block, stored, err := s.next(left, m)
		if errors.Is(err, io.EOF) {
			return dst, nil
		}
		if err != nil {
			return nil, err
		}
		before := len(dst)
		if dst, err = s.frame.appendBlock(dst, begin, block, stored, left, m); err != nil {
			return nil, err
		}
		s.decoded(dst[before:], m)
	}
}

// lz4BufferSize returns the largest decompressed block size, according to the first frame.
func lz4BufferSize(src []byte, limit int) (int, error) {
	if len(src) == 0 {
		return 0, errNoLZ4
	}
	f, _, err := cutLZ4Header(src)
	return min(f.block, lz4MaxRatio*len(src), limit+1), err
}

var errNoLZ4 = corrupt("lz4: no frame")

func cutLZ4Header(src []byte) (f lz4Frame, rest []byte, err error) {
	if len(src) < lz4HeaderSize || binary.LittleEndian.Uint32(src) != lz4Magic {
		return f, nil, corrupt("lz4: %d bytes do not begin with a frame", len(src))
	}
	f.flg = src[4]
	bd := src[5]
	size := lz4HeaderSize
	if f.flg&lz4ContentSize != 0 {
		size += 8
	}
	switch {
	case f.flg&lz4VersionMask != lz4Version || f.flg&lz4ReservedFLG != 0 || bd&lz4ReservedBD != 0 || bd>>4 < lz4SmallestBlockID:
		return f, nil, corrupt("lz4: frame descriptor %02x %02x is not of version 1", f.flg, bd)
	case f.flg&lz4Independent == 0 || f.flg&lz4Dictionary != 0:
		return f, nil, corrupt("lz4: frame descriptor %02x asks for linked blocks or a dictionary; Kafka has neither", f.flg)
	case len(src) < size:
		return f, nil, corrupt("lz4: frame ends in its header")
	}
	if got, want := byte(xxh32(src[4:size-1])>>8), src[size-1]; got != want {
		return f, nil, corrupt("lz4: header checksum is %02x, frame says %02x", got, want)
	}
	f.block = 1 << (8 + 2*(bd>>4))
	if f.flg&lz4ContentSize != 0 {
		f.content = binary.LittleEndian.Uint64(src[6:])
	}
	return f, src[size:], nil
}

// appendBlock decompresses into at most limit+1 bytes. A block that needs more is reported as too large, although it
// may be corrupt.
func (f lz4Frame) appendBlock(dst []byte, begin int, block []byte, stored bool, limit int, m *mode) ([]byte, error) {
	if stored {
		if len(block) > limit {
			return nil, tooLarge(limit)
		}
		return append(ensure(dst, len(dst)-begin, len(block), limit), block...), nil
	}
	bound := min(f.block, lz4MaxRatio*len(block))
	dst = ensure(dst, len(dst)-begin, min(bound, limit+1), limit)
	n, err := f.uncompress(block, dst[len(dst):len(dst)+min(bound, limit+1)], m)
	switch {
	case n > limit || err != nil && limit < bound:
		return nil, tooLarge(limit)
	case err != nil:
		return nil, corrupt("lz4: block of %d bytes: %v", len(block), err)
	}
	return dst[:len(dst)+n], nil
}

type lz4Encoder struct {
	out appender
	w   *lz4.Writer
}

var lz4Encoders pools[lz4.CompressionLevel]

func encodeLZ4(dst, src []byte, level lz4.CompressionLevel) []byte {
	pool := lz4Encoders.at(level)
	e, ok := pool.Get().(*lz4Encoder)
	if !ok {
		e = &lz4Encoder{w: lz4.NewWriter(nil)}
		must(e.w.Apply(lz4.BlockSizeOption(lz4.Block64Kb), lz4.ConcurrencyOption(1), lz4.ChecksumOption(false),
			lz4.CompressionLevelOption(level)))
	}
	e.out.b = dst
	e.w.Reset(&e.out)
	_, err := e.w.Write(src)
	must(err)
	must(e.w.Close())
	dst, e.out.b = e.out.b, nil
	pool.Put(e)
	return dst
}
