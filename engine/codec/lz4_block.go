package codec

import (
	"bytes"
	"encoding/binary"
	"errors"

	"github.com/pierrec/lz4/v4"
)

// An LZ4 block (lz4_Block_format.md) is a series of sequences. The last one has only a token and literals.
//
//	token     bits 7-4 the number of literals, bits 3-0 the length of the match minus 4; 15 means that an extension follows
//	extension bytes that add to the number of literals, up to the first that is not 255
//	literals
//	offset    uint16, little-endian
//	extension of the match's length
//
// The reference decoder, which Kafka and librdkafka use, refuses a block with a match too close to its end. The Go
// library accepts it, so strict decoding checks the end here.
const (
	lz4MinMatch     = 4
	lz4LongLength   = 15
	lz4LastLiterals = 5  // literals that must follow the last match
	lz4LastMatch    = 12 // bytes from the start of the last match to the end of the largest block
)

var errLZ4End = errors.New("the block does not end in enough literals")

// uncompress decodes a block of the frame into dst, and returns the decoded size.
func (f lz4Frame) uncompress(block, dst []byte, m *mode) (int, error) {
	n, err := lz4.UncompressBlock(block, dst)
	if !m.strict || (err == nil && !lz4MayEndEarly(block, dst[:n], f.block)) {
		return n, err
	}
	token, ok := lz4LastToken(block, f.block)
	if !ok {
		return 0, errLZ4End
	}

	// The reference decoder ignores a match length in the last token, which the library refuses.
	if block[token]&lz4LongLength != 0 && m.tolerate() {
		block = bytes.Clone(block)
		block[token] &^= lz4LongLength
		return lz4.UncompressBlock(block, dst)
	}
	return n, err
}

// lz4MayEndEarly reports whether a block that decodes to plain may have a match too close to its end. A block cannot be
// parsed backwards, and parsing it again would cost half as much as decoding it. So this function tries each number of
// last literals that is too small, and the bytes rule out all of them for most blocks.
func lz4MayEndEarly(block, plain []byte, largest int) bool {
	if lz4MayEndInMatch(block, plain) {
		return true
	}
	for n := 0; n < min(len(block), len(plain)); n++ {
		token, matchEnd := len(block)-1-n, len(plain)-n
		if n >= lz4LastLiterals && matchEnd-lz4MinMatch <= largest-lz4LastMatch {
			break
		}
		if int(block[token]>>4) == n && lz4MayEndInMatch(block[:token], plain[:matchEnd]) {
			return true
		}
	}
	return false
}

// lz4MayEndInMatch reports whether block ends in an offset, with or without an extension, from which a match could have
// copied the end of plain.
func lz4MayEndInMatch(block, plain []byte) bool {
	for end := len(block); end >= 2; end-- {
		to := len(plain) - lz4MinMatch
		from := to - int(binary.LittleEndian.Uint16(block[end-2:]))
		if from >= 0 && bytes.Equal(plain[from:from+lz4MinMatch], plain[to:]) {
			return true
		}
		if end < len(block) && block[end-1] != 255 {
			break
		}
	}
	return false
}

// lz4LastToken returns the position of a block's last token. ok is false if the reference decoder refuses the lengths of
// its sequences.
func lz4LastToken(block []byte, largest int) (token int, ok bool) {
	for at, out := 0, 0; at < len(block); {
		token = at
		at++
		literals, match := int(block[token]>>4), int(block[token]&lz4LongLength)
		// The reference decoder copies a few literals without its checks while 17 bytes of input are left.
		unchecked := literals < lz4LongLength && len(block)-at >= 17 && largest-out >= 32
		if literals == lz4LongLength {
			literals, at = lz4Extend(block, at)
		}
		at += literals
		out += literals
		if at >= len(block) {
			return token, at == len(block)
		}

		// A match follows. Its offset, another token and the last literals must fit.
		if !unchecked && (len(block)-at < 2+1+lz4LastLiterals || out > largest-lz4LastMatch) {
			return 0, false
		}
		at += 2
		if match == lz4LongLength {
			match, at = lz4Extend(block, at)
			if len(block)-at < lz4LastLiterals-1 {
				return 0, false
			}
		}
		out += lz4MinMatch + match
		if out > largest-lz4LastLiterals {
			return 0, false
		}
	}
	return 0, false
}

// lz4Extend reads the extension at a position, and returns the whole length and the position after it.
func lz4Extend(block []byte, at int) (length, next int) {
	length = lz4LongLength
	for _, b := range block[at:] {
		length += int(b)
		at++
		if b != 255 {
			break
		}
	}
	return length, at
}
