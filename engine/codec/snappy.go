package codec

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"slices"

	"github.com/golang/snappy"
	"github.com/klauspost/compress/s2"
)

// The stream of snappy-java, all integers big-endian:
//
//	0  8  magic            82 'S' 'N' 'A' 'P' 'P' 'Y' 0
//	8  4  version          int32  1
//	12 4  compatible with  int32  1
//	16    { length int32 | length bytes: one raw snappy block } …
//
// A header may stand where a block could: that is what two streams written back to back look like.
var xerialMagic = []byte{0x82, 'S', 'N', 'A', 'P', 'P', 'Y', 0}

var xerialHeader = append(bytes.Clone(xerialMagic), 0, 0, 0, 1, 0, 0, 0, 1)

const (
	xerialHeaderSize = 16
	xerialBlock      = 32 << 10 // bytes of records to a block, snappy-java's default
)

// maxSnappyRatio bounds a raw block's expansion: the best element is 3 bytes that copy 64. A block that claims more is
// rejected as corrupt before any allocation.
const maxSnappyRatio = 22

// decodeSnappy makes two passes over a stream. The first sums the declared block sizes, so that oversized input is
// rejected before decompression and the output is allocated once.
func decodeSnappy(dst, src []byte, limit int, m *mode) ([]byte, error) {
	if !bytes.HasPrefix(src, xerialMagic) {
		return decodeSnappyBlock(dst, len(dst), src, limit, m)
	}
	src, err := trimSnappyStream(src, m)
	if err != nil {
		return nil, err
	}
	begin := len(dst)
	claimed, _, err := claimedSnappy(src, limit)
	if err != nil {
		return nil, err
	}
	dst = ensure(dst, 0, claimed, limit)
	err = eachSnappyBlock(src, func(block []byte) error {
		dst, err = decodeSnappyBlock(dst, begin, block, limit-(len(dst)-begin), m)
		return err
	})
	if err != nil {
		return nil, err
	}
	return dst, nil
}

// trimSnappyStream returns the part of a stream that is decoded. Like snappy-java, strict decoding ignores a partial block
// length at the end, and checks the version of every header but the first.
func trimSnappyStream(src []byte, m *mode) ([]byte, error) {
	if !m.strict || len(src) < xerialHeaderSize {
		return src, nil
	}
	for rest := src[xerialHeaderSize:]; len(rest) > 0; {
		switch {
		case len(rest) < 4:
			m.tolerate()
			return src[:len(src)-len(rest)], nil
		case len(rest) >= xerialHeaderSize && startsXerialHeader(rest):
			version := int32(binary.BigEndian.Uint32(rest[len(xerialMagic):]))
			if version < 1 && bytes.HasPrefix(rest, xerialMagic) {
				return nil, corrupt("snappy stream has version %d", version)
			}
			m.tolerate() // franz-go reads only one header
			rest = rest[xerialHeaderSize:]
		default:
			var err error
			if _, rest, err = cutSnappyBlock(rest); err != nil {
				return nil, err
			}
		}
	}
	return src, nil
}

// startsXerialHeader reports whether a header stands in place of a block length, which these four bytes cannot be.
func startsXerialHeader(src []byte) bool { return bytes.HasPrefix(src, xerialMagic[:4]) }

// claimedSnappy returns the total and the largest declared size of a stream's blocks. The total must not exceed limit.
func claimedSnappy(src []byte, limit int) (all, largest int, err error) {
	err = eachSnappyBlock(src, func(block []byte) error {
		n, err := snappyLen(block, limit-all)
		all, largest = all+n, max(largest, n)
		return err
	})
	return all, largest, err
}

// snappyBufferSize returns the decompressed size of the largest block.
func snappyBufferSize(src []byte, limit int) (int, error) {
	if !bytes.HasPrefix(src, xerialMagic) {
		return snappyLen(src, limit)
	}
	_, largest, err := claimedSnappy(src, limit)
	return largest, err
}

// eachSnappyBlock calls f with each block of a stream, until one fails.
func eachSnappyBlock(src []byte, f func(block []byte) error) error {
	for {
		block, rest, err := cutSnappyBlock(src)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err == nil {
			err = f(block)
		}
		if err != nil {
			return err
		}
		src = rest
	}
}

// cutSnappyBlock returns the next block of a stream, skipping headers, or io.EOF.
func cutSnappyBlock(src []byte) (block, rest []byte, err error) {
	for startsXerialHeader(src) {
		if len(src) < xerialHeaderSize {
			return nil, nil, corrupt("snappy stream header of %d bytes, want %d", len(src), xerialHeaderSize)
		}
		src = src[xerialHeaderSize:]
	}
	if len(src) == 0 {
		return nil, nil, io.EOF
	}
	if len(src) < 4 {
		return nil, nil, corrupt("snappy stream ends in a block length")
	}
	n := binary.BigEndian.Uint32(src)
	if src = src[4:]; uint64(n) > uint64(len(src)) {
		return nil, nil, corrupt("snappy block of %d bytes, %d are left", n, len(src))
	}
	return src[:n], src[n:], nil
}

// snappyLen returns a block's declared size, after checking that it is plausible and at most limit.
func snappyLen(block []byte, limit int) (int, error) {
	n, err := s2.DecodedLen(block)
	switch {
	case errors.Is(err, s2.ErrTooLarge) || err == nil && n > limit:
		return 0, tooLarge(limit)
	case err != nil:
		return 0, corrupt("snappy block length: %v", err)
	case n/maxSnappyRatio > len(block):
		return 0, corrupt("snappy block of %d bytes claims to hold %d", len(block), n)
	}
	return n, nil
}

// decodeSnappyBlock appends a block to an output that begins at begin and may have limit more bytes.
func decodeSnappyBlock(dst []byte, begin int, block []byte, limit int, m *mode) ([]byte, error) {
	n, err := snappyLen(block, limit)
	if err != nil {
		return nil, err
	}
	dst = ensure(dst, len(dst)-begin, n, limit)

	// S2's decoder also reads its repeat codes, which are not snappy but which stored batches may have. Its module's
	// strict decoder has no assembly, so strict decoding uses the original.
	if m.strict {
		_, err = snappy.Decode(dst[len(dst):len(dst)+n], block)
	} else {
		_, err = s2.Decode(dst[len(dst):len(dst)+n], block)
	}
	if err != nil {
		return nil, corrupt("snappy block: %v", err)
	}
	return dst[:len(dst)+n], nil
}

func encodeSnappy(dst, src []byte) []byte {
	dst = append(dst, xerialHeader...)
	for len(src) > 0 {
		n := min(xerialBlock, len(src))
		dst = slices.Grow(dst, 4+s2.MaxEncodedLen(n))
		at := len(dst)
		block := s2.EncodeSnappy(dst[at+4:cap(dst)], src[:n])
		dst = dst[:at+4+len(block)]
		binary.BigEndian.PutUint32(dst[at:], uint32(len(block)))
		src = src[n:]
	}
	return dst
}
