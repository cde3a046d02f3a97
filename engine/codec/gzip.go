package codec

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"sync"

	"github.com/klauspost/compress/gzip"
)

// gunzipper is a pooled decoder with the reader it reads from, so that a decode allocates neither.
type gunzipper struct {
	in   []byte
	src  bytes.Reader // of in
	r    gzip.Reader
	over [1]byte
	own  bool // in is a copy
}

var gunzippers = sync.Pool{New: func() any { return new(gunzipper) }}

// start begins with the first member of src. Errors: ErrCorrupt.
func (g *gunzipper) start(src []byte, m *mode) error {
	g.in, g.own = src, false
	g.src.Reset(src)
	return g.member(m)
}

// free returns the gunzipper to the pool, without a reference to the caller's bytes.
func (g *gunzipper) free() {
	g.in = nil
	g.src.Reset(nil)
	gunzippers.Put(g)
}

// member reads the header of the next member.
func (g *gunzipper) member(m *mode) error {
	at := len(g.in) - g.src.Len()
	err := g.r.Reset(&g.src)

	// Java also reads headers that the library refuses: with reserved flags, or a long name. The library gets a plain one.
	if err != nil && m.strict {
		if size, ok := gzipHeaderSize(g.in[at:]); ok && m.tolerate() {
			if !g.own {
				g.in, g.own = bytes.Clone(g.in), true
			}
			rest := g.in[at+size-len(gzipHeader):]
			copy(rest, gzipHeader)
			g.src.Reset(rest)
			err = g.r.Reset(&g.src)
		}
	}
	if err != nil {
		return corrupt("gzip header: %v", err)
	}
	g.r.Multistream(false)
	return nil
}

// gzipHeader is a header without optional fields: magic, method, flags, time, extra flags and system.
const gzipHeader = "\x1f\x8b\x08\x00\x00\x00\x00\x00\x00\xff"

// gzipHeaderSize returns the size of the header that src begins with (RFC 1952, 2.3). ok is false if there is none.
func gzipHeaderSize(src []byte) (size int, ok bool) {
	const hasCRC, hasExtra, hasName, hasComment = 2, 4, 8, 16
	size = len(gzipHeader)
	if len(src) < size+2 || string(src[:3]) != gzipHeader[:3] {
		return 0, false
	}
	flags := src[3]
	if flags&hasExtra != 0 {
		size += 2 + int(binary.LittleEndian.Uint16(src[size:]))
	}
	for _, text := range [...]byte{hasName, hasComment} {
		if flags&text != 0 {
			n := bytes.IndexByte(src[min(size, len(src)):], 0)
			if n < 0 {
				return 0, false
			}
			size += n + 1
		}
	}
	if flags&hasCRC == 0 {
		return size, size <= len(src)
	}
	return size + 2, size+2 <= len(src) && binary.LittleEndian.Uint16(src[size:]) == uint16(crc32.ChecksumIEEE(src[:size]))
}

// read decompresses into p across members, and skips trailing zeros as gzip(1) and Java do. Errors: io.EOF, with
// nothing read, after all checksums have been verified; ErrCorrupt.
func (g *gunzipper) read(p []byte, m *mode) (int, error) {
	for {
		n, err := g.r.Read(p)
		switch {
		case err != nil && !errors.Is(err, io.EOF):
			return 0, corrupt("gzip: %v", err)
		case n > 0 || err == nil:
			return n, nil
		}
		if err := g.nextMember(m); err != nil {
			return 0, err
		}
	}
}

// nextMember continues after the end of a member. Errors: io.EOF, ErrCorrupt.
func (g *gunzipper) nextMember(m *mode) error {
	rest := g.in[len(g.in)-g.src.Len():]
	if len(rest) == 0 {
		return io.EOF
	}
	err := g.member(m)
	if err == nil {
		m.tolerate() // librdkafka cannot read a second member
		return nil
	}

	// Java ignores whatever is not a member.
	if m.tolerate() || len(bytes.TrimLeft(rest, "\x00")) == 0 {
		return io.EOF
	}
	return err
}

func decodeGzip(dst, src []byte, limit int, m *mode) ([]byte, error) {
	g := gunzippers.Get().(*gunzipper)
	defer g.free()
	if err := g.start(src, m); err != nil {
		return nil, err
	}
	begin := len(dst)
	for {
		used := len(dst) - begin
		if used == limit {
			return dst, g.atLimit(limit, m)
		}
		if len(dst) == cap(dst) {
			dst = ensure(dst, max(used, 2*len(src)), 1, limit-used)
		}
		n, err := g.read(dst[len(dst):min(cap(dst), begin+limit)], m)
		dst = dst[:len(dst)+n]
		if errors.Is(err, io.EOF) {
			return dst, nil
		}
		if err != nil {
			return nil, err
		}
	}
}

// atLimit distinguishes an output of exactly limit bytes from a larger one, and reaches the final checksum.
func (g *gunzipper) atLimit(limit int, m *mode) error {
	for {
		n, err := g.read(g.over[:], m)
		switch {
		case n > 0:
			return tooLarge(limit)
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return err
		}
	}
}

type gzipper struct {
	out appender
	w   *gzip.Writer
}

var gzippers pools[int]

func encodeGzip(dst, src []byte, level int) []byte {
	pool := gzippers.at(level)
	g, ok := pool.Get().(*gzipper)
	if !ok {
		w, err := gzip.NewWriterLevel(nil, level)
		must(err)
		g = &gzipper{w: w}
	}
	g.out.b = dst
	g.w.Reset(&g.out)
	_, err := g.w.Write(src)
	must(err)
	must(g.w.Close())
	dst, g.out.b = g.out.b, nil
	pool.Put(g)
	return dst
}
