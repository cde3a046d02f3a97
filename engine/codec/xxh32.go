package codec

import (
	"encoding/binary"
	"math/bits"
)

// The primes of XXH32 (xxhash_spec.md 0.1.1), the checksum of LZ4 frames.
const (
	prime1 uint32 = 2654435761
	prime2 uint32 = 2246822519
	prime3 uint32 = 3266489917
	prime4 uint32 = 668265263
	prime5 uint32 = 374761393
)

// xxh32 is XXH32 with seed 0 of one piece.
func xxh32(p []byte) uint32 {
	var x xxhash
	x.write(p)
	return x.sum()
}

// xxhash is XXH32 with seed 0 of what is written, in any pieces. The zero value is ready.
type xxhash struct {
	lanes [4]uint32 // minus their seeds
	size  uint32
	rest  [16]byte // size%16 bytes that do not fill a stripe yet
}

// xxhSeeds are the initial values of the lanes.
var xxhSeeds = func() [4]uint32 {
	var seed uint32 // 0; a variable, so that the sums may wrap
	return [4]uint32{seed + prime1 + prime2, seed + prime2, seed, seed - prime1}
}()

func (x *xxhash) write(p []byte) {
	have := x.size % 16
	x.size += uint32(len(p))
	if have > 0 {
		n := copy(x.rest[have:], p)
		p = p[n:]
		if int(have)+n < 16 {
			return
		}
		x.stripes(x.rest[:])
	}
	p = x.stripes(p)
	copy(x.rest[:], p)
}

// stripes consumes all whole 16-byte stripes of p.
func (x *xxhash) stripes(p []byte) []byte {
	a, b, c, d := x.lanes[0]+xxhSeeds[0], x.lanes[1]+xxhSeeds[1], x.lanes[2]+xxhSeeds[2], x.lanes[3]+xxhSeeds[3]
	for ; len(p) >= 16; p = p[16:] {
		a = bits.RotateLeft32(a+binary.LittleEndian.Uint32(p)*prime2, 13) * prime1
		b = bits.RotateLeft32(b+binary.LittleEndian.Uint32(p[4:])*prime2, 13) * prime1
		c = bits.RotateLeft32(c+binary.LittleEndian.Uint32(p[8:])*prime2, 13) * prime1
		d = bits.RotateLeft32(d+binary.LittleEndian.Uint32(p[12:])*prime2, 13) * prime1
	}
	x.lanes = [4]uint32{a - xxhSeeds[0], b - xxhSeeds[1], c - xxhSeeds[2], d - xxhSeeds[3]}
	return p
}

func (x *xxhash) sum() uint32 {
	h := prime5
	if x.size >= 16 {
		h = 0
		for i, turn := range [4]int{1, 7, 12, 18} {
			h += bits.RotateLeft32(x.lanes[i]+xxhSeeds[i], turn)
		}
	}
	h += x.size
	p := x.rest[:x.size%16]
	for ; len(p) >= 4; p = p[4:] {
		h = bits.RotateLeft32(h+binary.LittleEndian.Uint32(p)*prime3, 17) * prime4
	}
	for _, c := range p {
		h = bits.RotateLeft32(h+uint32(c)*prime5, 11) * prime1
	}
	h = (h ^ h>>15) * prime2
	h = (h ^ h>>13) * prime3
	return h ^ h>>16
}
