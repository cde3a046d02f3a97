package capture

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"github.com/streambus/streambus/internal/textfile"
)

// Scan verifies a whole file and returns its index. An error reads as the predicate of a sentence about the file.
func Scan(file io.ReaderAt, size int64) (*Index, error) {
	head := make([]byte, min(size, int64(len(magic))))
	if n, err := file.ReadAt(head, 0); n < len(head) {
		return nil, err
	}
	x, start := &Index{Kcat: true, Topics: map[string]*Topic{}}, 0
	has := func(prefix string) bool { return bytes.HasPrefix(head, []byte(prefix)) }
	switch {
	case has(magic), has(magicV1):
		x.Kcat, start = false, len(magic)
	case has(magic[:5]):
		return nil, fmt.Errorf("has the unknown format %q at byte 0: it is corrupt, or needs a newer loadscript", head)
	case has("\x1f\x8b"), has("\x28\xb5\x2f\xfd"):
		return nil, errors.New("is compressed: decompress it, because a replay reads several parts of the file at once")
	default:
		// A replay reads records at their positions in the file, so it can skip a byte-order mark, but cannot convert text.
		text := textfile.ToUTF8(head)
		if !bytes.HasSuffix(head, text) {
			return nil, errors.New("is UTF-16: save it as UTF-8")
		}
		start = len(head) - len(text)
	}
	r := newReader(file, x.Kcat, int64(start), size, make([]byte, maxBuffer))
	err := x.read(r)
	switch {
	case err == nil:
		return x, nil
	case x.Kcat:
		return nil, fmt.Errorf("cannot be read in line %d, at byte %d: %w", r.count, r.start, err)
	}
	return nil, fmt.Errorf("cannot be read at byte %d, after record %d: %w", r.start, x.Records, err)
}

func (x *Index) read(r *reader) error {
	var record Record
	for {
		token, err := r.next()
		switch {
		case err == io.EOF && x.Kcat:
			return nil
		case err == io.EOF:
			return errTruncated
		case err != nil:
			return err
		case !x.Kcat && r.count == 1:
			if token[0] != sourceFrame || json.Unmarshal(token[1:], &x.Source) != nil {
				return errMalformed
			}
			continue
		case !x.Kcat && token[0] == metadataFrame:
			if x.Metadata, err = decodeMetadata(token[1:]); err != nil {
				return err
			}
			if token, err = r.next(); err != nil || token[0] != endFrame {
				return errors.New("the end frame is missing or corrupt")
			}
			return x.checkEnd(r, token[1:])
		case !x.Kcat && token[0] == endFrame:
			return x.checkEnd(r, token[1:])
		}
		if err := r.decode(token, &record); err != nil {
			return err
		}
		if err := x.add(&record, r.start, r.end); err != nil {
			return err
		}
	}
}

func (x *Index) checkEnd(r *reader, count []byte) error {
	if len(count) != 8 {
		return errMalformed
	}
	if n := int64(binary.BigEndian.Uint64(count)); n != x.Records {
		return fmt.Errorf("the capture was written with %d records", n)
	}
	if _, err := r.next(); err != io.EOF {
		return errors.New("data follows the end of the capture")
	}
	return nil
}
