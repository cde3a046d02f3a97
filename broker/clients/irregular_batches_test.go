package clients

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/zstd"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/codec"
)

// irregular is a batch with a correct checksum, whose records are encoded as no stock client would.
type irregular struct {
	name    string
	codec   batch.Codec
	count   int32
	records []byte
	// malformed means that a record's lengths are wrong. StreamBus refuses that in every batch. Kafka's broker checks
	// little of them in a compressed one, although its consumers do.
	malformed bool
}

// irregularBatches returns the same batches in every run, so that Kafka's responses can be recorded.
func irregularBatches() []irregular {
	rng := rand.New(rand.NewPCG(1, 2))
	return slices.Concat(irregularVarints(), irregularGzip(), irregularSnappy(), irregularLZ4Frames(), irregularLZ4Blocks(),
		irregularZstd(), flippedBits(rng))
}

var (
	cat        = slices.Concat[[]byte]
	firstPlain = plainRecord(0, bytes.Repeat([]byte("a"), 40), nil)
	lastPlain  = plainRecord(1, []byte("the second value"), nil)
	bothPlain  = cat(firstPlain, lastPlain)
)

// plainRecord encodes a record. widths pads the varints of the named fields to a number of bytes. With widths, the record
// has a header.
func plainRecord(index int, value []byte, widths map[string]int) []byte {
	varint := func(field string, n int) []byte {
		b := binary.AppendVarint(nil, int64(n))
		for len(b) < widths[field] {
			b[len(b)-1] |= 0x80
			b = append(b, 0)
		}
		return b
	}
	headers := []byte{0}
	if widths != nil {
		headers = cat(varint("header count", 1), varint("header key", 1), []byte("h"), varint("header value", -1))
	}
	body := cat([]byte{0}, varint("timestamp", 0), varint("offset", index), varint("key", -1), varint("value", len(value)), value, headers)
	return cat(varint("length", len(body)), body)
}

func encoded(c batch.Codec, plain []byte) []byte {
	packed, err := codec.Encode(nil, c, plain)
	if err != nil {
		panic(err)
	}
	return packed
}

// ofTwoRecords names batches that are meant to hold bothPlain.
func ofTwoRecords(c batch.Codec, prefix string, records map[string][]byte) (all []irregular) {
	for name, r := range records {
		all = append(all, irregular{name: prefix + ": " + name, codec: c, count: 2, records: r})
	}
	return all
}

func irregularVarints() (all []irregular) {
	for _, field := range []string{"length", "timestamp", "offset", "key", "value", "header count", "header key", "header value"} {
		for _, width := range []int{5, 6, 10, 11} {
			plain := plainRecord(0, []byte("value"), map[string]int{field: width})
			name := fmt.Sprintf("varint: %s in %d bytes", field, width)
			var bytewise []byte
			for i := range plain {
				bytewise = append(bytewise, lz4Stored(plain[i:i+1])...)
			}
			all = append(all,
				irregular{name: name, count: 1, records: plain},
				irregular{name: name + ", zstd", codec: batch.Zstd, count: 1, records: encoded(batch.Zstd, plain)},
				irregular{name: name + ", across lz4 blocks", codec: batch.LZ4, count: 1, records: lz4Frame(bytewise)})
		}
	}
	return all
}

func irregularGzip() []irregular {
	member := func(plain []byte, h gzip.Header) []byte {
		var b bytes.Buffer
		w := gzip.NewWriter(&b)
		w.Header = h
		_, _ = w.Write(plain) // writing to memory cannot fail
		_ = w.Close()
		return b.Bytes()
	}
	var none gzip.Header
	whole, empty := member(bothPlain, none), member(nil, none)
	return ofTwoRecords(batch.Gzip, "gzip", map[string][]byte{
		"one member":                whole,
		"two members":               cat(member(firstPlain, none), member(lastPlain, none)),
		"empty members":             cat(empty, member(firstPlain, none), empty, member(lastPlain, none), empty),
		"zeros between members":     cat(member(firstPlain, none), make([]byte, 4), member(lastPlain, none)),
		"optional header fields":    member(bothPlain, gzip.Header{Name: "name", Comment: "comment", Extra: []byte("extra")}),
		"a long name":               member(bothPlain, gzip.Header{Name: strings.Repeat("n", 600)}),
		"reserved flags, twice":     cat(flip(member(firstPlain, none), 3, 0x20), flip(member(lastPlain, none), 3, 0x20)),
		"reserved flags":            flip(whole, 3, 0xe0),
		"trailing zeros":            cat(whole, make([]byte, 40)),
		"trailing text":             cat(whole, []byte("this is no member of a gzip stream")),
		"a trailing header":         cat(whole, whole[:10]),
		"a truncated second member": cat(whole, whole[:30]),
		"no trailer":                whole[:len(whole)-8],
		"a wrong checksum":          flip(whole, len(whole)-8, 1),
		"a wrong size":              flip(whole, len(whole)-4, 1),
		"nothing":                   nil,
	})
}

// flip returns a copy with some bits of one byte inverted.
func flip(b []byte, at int, bits byte) []byte {
	b = bytes.Clone(b)
	b[at] ^= bits
	return b
}

func irregularSnappy() []irregular {
	header := func(version, compatible byte) []byte {
		return cat([]byte("\x82SNAPPY\x00"), []byte{0, 0, 0, version, 0, 0, 0, compatible})
	}
	chunk := func(block []byte) []byte { return cat(binary.BigEndian.AppendUint32(nil, uint32(len(block))), block) }
	literal := func(p []byte) []byte { return cat([]byte{60 << 2, byte(len(p) - 1)}, p) }
	// withCopy encodes bothPlain with a copy of 8 bytes, and then the given one.
	at := bytes.Index(bothPlain, []byte("aaa")) + 1
	withCopy := func(element ...byte) []byte {
		return cat([]byte{byte(len(bothPlain))}, literal(bothPlain[:at]), []byte{4<<2 | 1, 1}, element, literal(bothPlain[at+16:]))
	}
	raw, start := s2.EncodeSnappy(nil, bothPlain), header(1, 1)
	first, last := chunk(s2.EncodeSnappy(nil, firstPlain)), chunk(s2.EncodeSnappy(nil, lastPlain))
	return ofTwoRecords(batch.Snappy, "snappy", map[string][]byte{
		"a raw block":                 raw,
		"a copy with a short offset":  withCopy(4<<2|1, 1),
		"a copy with a long offset":   withCopy(7<<2|3, 1, 0, 0, 0),
		"a copy from before a block":  withCopy(4<<2|1, 200),
		"a long offset of zero":       withCopy(7<<2|2, 0, 0),
		"a repeat code":               withCopy(4<<2|1, 0),
		"a repeat code in a stream":   cat(start, chunk(withCopy(4<<2|1, 0))),
		"a size in 5 bytes":           cat([]byte{raw[0] | 0x80, 0x80, 0x80, 0x80, 0}, raw[1:]),
		"a size in 6 bytes":           cat([]byte{raw[0] | 0x80, 0x80, 0x80, 0x80, 0x80, 0}, raw[1:]),
		"a byte after a raw block":    cat(raw, []byte{0}),
		"a stream":                    cat(start, first, last),
		"two streams":                 cat(start, first, start, last),
		"version 0":                   cat(header(0, 0), first, last),
		"version 2":                   cat(header(2, 2), first, last),
		"a second stream, version 0":  cat(start, first, header(0, 1), last),
		"empty blocks":                cat(start, chunk([]byte{0}), first, chunk([]byte{0}), last, chunk([]byte{0})),
		"a block of no bytes":         cat(start, first, chunk(nil), last),
		"a trailing partial length":   cat(start, first, last, []byte{0, 0, 1}),
		"a trailing length":           cat(start, first, last, []byte{0, 0, 0, 9}),
		"a trailing partial header":   cat(start, first, last, start[:11]),
		"a trailing wrong header":     cat(start, first, last, flip(start, 6, 1), last),
		"a wrong header in a stream":  cat(start, first, flip(start, 6, 1), last),
		"a header and nothing else":   start,
		"a partial header on its own": start[:12],
	})
}

// lz4Header returns the header of a frame, with a correct checksum.
func lz4Header(descriptor ...byte) []byte {
	// XXH32 of fewer than 16 bytes.
	const prime1, prime2, prime3, prime4, prime5 = 2654435761, 2246822519, 3266489917, 668265263, 374761393
	h, rest := prime5+uint32(len(descriptor)), descriptor
	for ; len(rest) >= 4; rest = rest[4:] {
		h += binary.LittleEndian.Uint32(rest) * prime3
		h = (h<<17 | h>>15) * prime4
	}
	for _, b := range rest {
		h += uint32(b) * prime5
		h = (h<<11 | h>>21) * prime1
	}
	h = (h ^ h>>15) * prime2
	h = (h ^ h>>13) * prime3
	return cat([]byte("\x04\x22\x4d\x18"), descriptor, []byte{byte((h ^ h>>16) >> 8)})
}

var lz4End = make([]byte, 4)

func lz4Frame(blocks ...[]byte) []byte { return cat(lz4Header(0x60, 0x40), cat(blocks...), lz4End) }

func lz4Block(p []byte) []byte { return cat(binary.LittleEndian.AppendUint32(nil, uint32(len(p))), p) }

func lz4Stored(p []byte) []byte { return flip(lz4Block(p), 3, 0x80) }

// lz4Sequence encodes literals and a match at offset 1, or no match if its length is 0.
func lz4Sequence(literals []byte, match int) []byte {
	extension := func(n int) []byte {
		if n < 15 {
			return nil
		}
		return append(bytes.Repeat([]byte{255}, (n-15)/255), byte((n-15)%255))
	}
	b := cat([]byte{byte(min(len(literals), 15) << 4)}, extension(len(literals)), literals)
	if match == 0 {
		return b
	}
	b[0] |= byte(min(match-4, 15))
	return cat(b, []byte{1, 0}, extension(match-4))
}

func irregularLZ4Frames() []irregular {
	first, last, empty := lz4Stored(firstPlain), lz4Stored(lastPlain), lz4Block([]byte{0})
	both := cat(first, last, lz4End)
	sized := func(n int) []byte {
		return lz4Header(binary.LittleEndian.AppendUint64([]byte{0x68, 0x40}, uint64(n))...)
	}
	return ofTwoRecords(batch.LZ4, "lz4", map[string][]byte{
		"one frame":                        lz4Frame(first, last),
		"two frames":                       cat(lz4Frame(first), lz4Frame(last)),
		"an empty frame first":             cat(lz4Frame(), lz4Frame(first, last)),
		"a trailing frame":                 cat(lz4Frame(first, last), lz4Frame(last)),
		"trailing text":                    cat(lz4Frame(first, last), []byte("text")),
		"an empty stored block in between": lz4Frame(first, lz4Stored(nil), last),
		"an empty stored block at the end": lz4Frame(first, last, lz4Stored(nil)),
		"an empty block first":             lz4Frame(empty, first, last),
		"an empty block in between":        lz4Frame(first, empty, last),
		"an empty block in a value":        lz4Frame(lz4Stored(firstPlain[:20]), empty, lz4Stored(firstPlain[20:]), last),
		"text after an empty block":        cat(lz4Header(0x60, 0x40), first, last, empty, []byte("text")),
		"an empty block at the end":        lz4Frame(first, last, empty),
		"no end mark":                      cat(lz4Header(0x60, 0x40), first, last),
		"a content size":                   cat(sized(len(bothPlain)), both),
		"a wrong content size":             cat(sized(1), both),
		"a huge content size":              cat(sized(1<<40), both),
		"a wrong content checksum":         cat(lz4Header(0x64, 0x40), both, []byte("sum!")),
		"a missing content checksum":       cat(lz4Header(0x64, 0x40), both),
		"a wrong block checksum":           cat(lz4Header(0x70, 0x40), lz4Stored(bothPlain), []byte("sum!"), lz4End),
		"a wrong header checksum":          flip(lz4Frame(first, last), 6, 1),
		"linked blocks":                    cat(lz4Header(0x40, 0x40), both),
		"a dictionary flag":                cat(lz4Header(0x61, 0x40), both),
		"a reserved flag":                  cat(lz4Header(0x62, 0x40), both),
		"blocks of 4 MiB":                  cat(lz4Header(0x60, 0x70), both),
		"blocks of 16 KiB":                 cat(lz4Header(0x60, 0x30), both),
		"a skippable frame first":          cat([]byte("\x50\x2a\x4d\x18\x00\x00\x00\x00"), lz4Frame(first, last)),
		"a match length in the last token": lz4Frame(lz4Block(flip(lz4Sequence(bothPlain, 0), 0, 3))),
	})
}

// irregularLZ4Blocks varies the last sequences of a block, which is small or has the largest size, or nearly.
func irregularLZ4Blocks() (all []irregular) {
	plain := plainRecord(0, bytes.Repeat([]byte("a"), 70_000), nil)
	run := func(n int) []byte { return bytes.Repeat([]byte("a"), n) }
	for _, size := range []int{200, 1<<16 - 3, 1 << 16} {
		for _, before := range []int{0, 12, 14, 15} {
			for _, match := range []int{4, 6, 7, 19} {
				// -1 stands for a block that ends with its match.
				for _, after := range []int{-1, 0, 2, 4, 5, 7, 8} {
					block := cat(lz4Sequence(plain[:20], size-20-before-match-max(after, 0)), lz4Sequence(run(before), match))
					if after >= 0 {
						block = cat(block, lz4Sequence(run(after), 0))
					}
					rest := plain[size:]
					all = append(all, irregular{
						name:  fmt.Sprintf("lz4: a block of %d bytes ends in %d literals, a match of %d, %d literals", size, before, match, after),
						codec: batch.LZ4, count: 1,
						records: lz4Frame(lz4Block(block), lz4Stored(rest[:len(rest)/2]), lz4Stored(rest[len(rest)/2:])),
					})
				}
			}
		}
	}
	return all
}

func irregularZstd() []irregular {
	block := func(kind, last int, size int, p []byte) []byte {
		word := size<<3 | kind<<1 | last
		return cat([]byte{byte(word), byte(word >> 8), byte(word >> 16)}, p)
	}
	raw := func(last int, p []byte) []byte { return block(0, last, len(p), p) }
	frame := func(header []byte, blocks ...[]byte) []byte {
		return cat([]byte("\x28\xb5\x2f\xfd"), header, cat(blocks...))
	}
	window := func(log byte) []byte { return []byte{0, (log - 10) << 3} }
	all, size := raw(1, bothPlain), byte(len(bothPlain))
	whole, skippable := frame(window(20), all), []byte("\x50\x2a\x4d\x18\x02\x00\x00\x00ab")
	first, last, empty := frame(window(20), raw(1, firstPlain)), frame(window(20), raw(1, lastPlain)), frame(window(20), raw(1, nil))
	cases := ofTwoRecords(batch.Zstd, "zstd", map[string][]byte{
		"one frame":                 whole,
		"two frames":                cat(first, last),
		"empty frames":              cat(empty, first, empty, last, empty),
		"skippable frames":          cat(skippable, first, skippable, last, skippable),
		"a trailing partial header": cat(whole, whole[:5]),
		"a trailing header":         cat(whole, whole[:7]),
		"a trailing partial block":  cat(whole, whole[:20]),
		"a truncated skippable one": cat(whole, skippable[:9]),
		"empty blocks":              frame(window(20), raw(0, nil), raw(0, firstPlain), raw(0, nil), raw(0, lastPlain), raw(1, nil)),
		"an empty run":              frame(window(20), block(1, 0, 0, []byte("x")), all),
		"an empty compressed block": frame(window(20), block(2, 0, 2, []byte{0, 0}), all),
		"a reserved block type":     frame(window(20), block(3, 0, 0, nil), all),
		"no last block":             frame(window(20), raw(0, bothPlain)),
		"a window of 128 MiB":       frame(window(27), all),
		"a window of 144 MiB":       frame([]byte{0, 17<<3 | 1}, all),
		"a content size":            frame([]byte{0x20, size}, all),
		"a content size too large":  frame([]byte{0x20, size + 1}, all),
		"a content size too small":  frame([]byte{0x20, size - 1}, all),
		"a reserved flag":           frame([]byte{0x08, 0x50}, all),
		"the unused flag":           frame([]byte{0x10, 0x50}, all),
		"dictionary 0":              frame([]byte{0x01, 0x50, 0}, all),
		"dictionary 7":              frame([]byte{0x01, 0x50, 7}, all),
		"a wrong checksum":          cat(frame([]byte{0x04, 0x50}, all), []byte("sum!")),
		"a trailing zero":           cat(whole, []byte{0}),
		"trailing text":             cat(whole, []byte("this is no frame")),
	})
	for _, n := range []int{2000, 140_000} {
		plain := plainRecord(0, bytes.Repeat([]byte("a"), n), nil)
		for _, log := range []byte{10, 20} {
			name := fmt.Sprintf("zstd: %d bytes in a window of %d, ", n, 1<<log)
			run := frame(window(log), raw(0, plain[:20]), block(1, 0, len(plain)-21, []byte("a")), raw(1, []byte{0}))
			cases = append(cases,
				irregular{name: name + "raw", codec: batch.Zstd, count: 1, records: frame(window(log), raw(1, plain))},
				irregular{name: name + "a run", codec: batch.Zstd, count: 1, records: run})
		}
	}
	return cases
}

// flippedBits compresses a record of random words, and inverts one bit of the result.
func flippedBits(rng *rand.Rand) (all []irregular) {
	best, err := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedBestCompression), zstd.WithEncoderCRC(false),
		zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(1<<16))
	if err != nil {
		panic(err)
	}
	for _, name := range []string{"gzip", "snappy", "lz4", "zstd"} {
		c := map[string]batch.Codec{"gzip": batch.Gzip, "snappy": batch.Snappy, "lz4": batch.LZ4, "zstd": batch.Zstd}[name]
		for i := range *flips {
			var value []byte
			for range 5 + rng.IntN(100) {
				value = fmt.Appendf(value, "%s-%d ", []string{"new", "paid", "shipped"}[rng.IntN(3)], rng.IntN(30))
			}
			plain := plainRecord(0, value, nil)
			packed := encoded(c, plain)
			if c == batch.Zstd && i%2 == 0 {
				packed = best.EncodeAll(plain, nil)
			}
			b := irregular{name: fmt.Sprintf("%s: flipped bit %d", name, i), codec: c, count: 1,
				records: flip(packed, rng.IntN(len(packed)), 1<<rng.IntN(8))}
			b.malformed = hasMalformedRecord(b)
			all = append(all, b)
		}
	}
	return all
}

// hasMalformedRecord reports whether a batch of one record decompresses to something else than a record.
func hasMalformedRecord(b irregular) bool {
	plain, err := codec.Decode(nil, b.codec, b.records, 1<<20)
	var one batch.Builder
	one.Add(time.UnixMilli(0), nil, nil)
	return err == nil && one.Batch().Plain(nil, plain).CheckRecords() != nil
}
