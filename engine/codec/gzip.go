package codec

import (
	"bytes"
	"errors"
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
}

var gunzippers = sync.Pool{New: func() any { return new(gunzipper) }}

// start begins with the first member of src. Errors: ErrCorrupt.
func (g *gunzipper) start(src []byte) error {
	g.in = src
	g.src.Reset(src)
	return g.member()
}

// free returns the gunzipper to the pool, without a reference to the caller's bytes.
func (g *gunzipper) free() {
	g.in = nil
	g.src.Reset(nil)
	gunzippers.Put(g)
}

func (g *gunzipper) member() error {
	if err := g.r.Reset(&g.src); err != nil {
		return corrupt("gzip header: %v", err)
	}
	g.r.Multistream(false)
	return nil
}

// read decompresses into p across members, and skips trailing zeros as gzip(1) and Java do. Errors: io.EOF, with
// nothing read, after all checksums have been verified; ErrCorrupt.
func (g *gunzipper) read(p []byte) (int, error) {
	for {
		n, err := g.r.Read(p)
		switch {
		case err != nil && !errors.Is(err, io.EOF):
			return 0, corrupt("gzip: %v", err)
		case n > 0 || err == nil:
			return n, nil
		}
		if len(bytes.TrimLeft(g.in[len(g.in)-g.src.Len():], "\x00")) == 0 {
			return 0, io.EOF
		}
		if err := g.member(); err != nil {
			return 0, err
		}
	}
}

func decodeGzip(dst, src []byte, limit int) ([]byte, error) {
	g := gunzippers.Get().(*gunzipper)
	defer g.free()
	if err := g.start(src); err != nil {
		return nil, err
	}
	begin := len(dst)
	for {
		used := len(dst) - begin
		if used == limit {
			return dst, g.atLimit(limit)
		}
		if len(dst) == cap(dst) {
			dst = ensure(dst, max(used, 2*len(src)), 1, limit-used)
		}
		n, err := g.read(dst[len(dst):min(cap(dst), begin+limit)])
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
func (g *gunzipper) atLimit(limit int) error {
	for {
		n, err := g.read(g.over[:])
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
