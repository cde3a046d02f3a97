package saved

import (
	"bytes"
	"encoding/json"
	"path"
	"strings"

	"github.com/streambus/streambus/internal/text"
)

// IsTable reports whether the name is that of a CSV or TSV file, whose first row is usually a header.
func IsTable(name string) bool {
	ext := extension(name)
	return ext == ".csv" || ext == ".tsv"
}

func extension(name string) string { return path.Ext(strings.TrimSuffix(strings.ToLower(name), ".gz")) }

// Samples returns the records of a file that decompresses to at most limit bytes.
//
//	.csv, .tsv   its rows, including the header; quoted cells may contain newlines
//	JSON         the array elements or documents of multi-line JSON, each compacted to one line
//	all others   its non-empty lines, without line endings
//
// The records are slices of raw where possible.
func Samples(name string, raw []byte, limit int) ([][]byte, error) {
	raw, err := unpack(raw, limit)
	if err != nil {
		return nil, err
	}
	src := text.ToUTF8(raw)
	if IsTable(name) {
		return rows(src), nil
	}
	lines := lines(src)
	if documents := documents(src, lines, extension(name) == ".json"); documents != nil {
		return documents, nil
	}
	return lines, nil
}

func lines(text []byte) (list [][]byte) {
	for line := range bytes.Lines(text) {
		if line = bytes.TrimRight(line, "\r\n"); len(line) > 0 {
			list = append(list, line)
		}
	}
	return list
}

// rows splits at newlines outside quotes. An escaped quote ("") needs no special case: it closes and reopens.
func rows(text []byte) (list [][]byte) {
	begin, quoted := 0, false
	for i, c := range text {
		switch {
		case c == '"':
			quoted = !quoted
		case c == '\n' && !quoted:
			list, begin = append(list, text[begin:i]), i+1
		}
	}
	list = append(list, text[begin:])
	kept := list[:0]
	for _, row := range list {
		if row = bytes.TrimRight(row, "\r\n"); len(row) > 0 {
			kept = append(kept, row)
		}
	}
	return kept
}

// documents returns the documents or array elements of multi-line JSON, or nil for NDJSON and non-JSON text. If whole
// is set, the file should be one document, so a single-line array is split too.
func documents(text []byte, lines [][]byte, whole bool) (list [][]byte) {
	if len(lines) == 0 || lines[0][0] != '{' && lines[0][0] != '[' {
		return nil
	}
	if !(whole && len(lines) == 1) && json.Valid(lines[0]) {
		return nil
	}
	compact := func(document []byte) {
		var out bytes.Buffer
		_ = json.Compact(&out, document) // already decoded, so it is valid
		list = append(list, out.Bytes())
	}
	d := json.NewDecoder(bytes.NewReader(text))
	for d.More() {
		var document json.RawMessage
		if d.Decode(&document) != nil {
			return nil // lines that only start like JSON: "[info] started"
		}
		var elements []json.RawMessage
		if document[0] != '[' || json.Unmarshal(document, &elements) != nil {
			compact(document)
			continue
		}
		for _, e := range elements {
			compact(e)
		}
	}
	return list
}
