package main

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/streambus/streambus/internal/textfile"
)

// maxJSONInput limits one document of the input, which may be an array of all records.
const maxJSONInput = 256 << 20

// jsonInput reads JSON as people save it, and yields one line per record. The input has documents, each of which starts
// on a new line, with any blank lines between them. An array that does not match the schema is a list of records.
type jsonInput struct {
	in      *bufio.Reader
	null    *string                  // a line that is passed on as it is
	check   func(value []byte) error // against the schema
	strict  bool                     // check every record, and not only arrays
	line    int                      // lines read so far
	pending bytes.Buffer
	err     error
}

// newJSONInput returns the records of in. If in is a file, it first checks all of them, so that a mistake in the file
// does not leave some of its records in the topic.
func newJSONInput(in io.Reader, null *string, check func([]byte) error) (*jsonInput, error) {
	if f, ok := in.(*os.File); ok {
		info, statErr := f.Stat()
		start, seekErr := f.Seek(0, io.SeekCurrent)
		if statErr == nil && seekErr == nil && info.Mode().IsRegular() {
			rehearsal := &jsonInput{in: bufio.NewReader(textfile.NewReader(f)), null: null, check: check, strict: true}
			if _, err := io.Copy(io.Discard, rehearsal); err != nil {
				return nil, fmt.Errorf("%w; nothing was sent", err)
			}
			if _, err := f.Seek(start, io.SeekStart); err != nil {
				return nil, err
			}
		}
	}
	return &jsonInput{in: bufio.NewReader(textfile.NewReader(in)), null: null, check: check}, nil
}

// inputError is an error of a jsonInput.
type inputError struct{ error }

// Read implements io.Reader.
func (j *jsonInput) Read(p []byte) (int, error) {
	for j.pending.Len() == 0 && j.err == nil {
		j.err = j.next()
	}
	if j.pending.Len() == 0 {
		if j.err == io.EOF {
			return 0, io.EOF
		}
		return 0, inputError{j.err}
	}
	return j.pending.Read(p)
}

// next adds the records of the next document to pending.
func (j *jsonInput) next() error {
	first := j.line + 1
	document, err := j.document()
	switch {
	case err != nil:
		return err
	case j.null != nil && string(document) == *j.null:
		j.pending.WriteString(*j.null + "\n")
		return nil
	case len(bytes.TrimSpace(document)) == 0:
		return nil
	}
	var compact bytes.Buffer
	if err := json.Compact(&compact, document); err != nil {
		return fmt.Errorf("the document that starts in line %d of the input is not valid JSON: %w", first, err)
	}
	var records []json.RawMessage
	isList := compact.Bytes()[0] == '[' && j.check(compact.Bytes()) != nil && json.Unmarshal(compact.Bytes(), &records) == nil
	if !isList {
		records = []json.RawMessage{compact.Bytes()}
	}
	for i := 0; i < len(records) && (isList || j.strict); i++ {
		if err := j.check(records[i]); err != nil && isList {
			return fmt.Errorf("item %d of the array that starts in line %d of the input: %w", i+1, first, err)
		} else if err != nil {
			return fmt.Errorf("line %d of the input: %w", first, err)
		}
	}
	for _, r := range records {
		j.pending.Write(append(r, '\n'))
	}
	return nil
}

// document reads lines until their brackets are closed, and returns them without the last line end.
func (j *jsonInput) document() (document []byte, err error) {
	depth, inString, escaped := 0, false, false
	for first := j.line + 1; ; {
		piece, err := j.in.ReadSlice('\n')
		for _, c := range piece {
			switch {
			case escaped:
				escaped = false
			case inString:
				inString, escaped = c != '"', c == '\\'
			case c == '"':
				inString = true
			case c == '{' || c == '[':
				depth++
			case c == '}' || c == ']':
				depth--
			}
		}
		if document = append(document, piece...); len(document) > maxJSONInput {
			return nil, fmt.Errorf("the document that starts in line %d of the input exceeds %d MiB: is a bracket missing?", first, maxJSONInput>>20)
		}
		if errors.Is(err, bufio.ErrBufferFull) {
			continue
		}
		if err != nil && (err != io.EOF || len(document) == 0) {
			return nil, err
		}
		j.line++
		if depth <= 0 || inString || err != nil {
			return bytes.TrimRight(document, "\r\n"), nil
		}
	}
}
