package inputfile

import (
	"bytes"
	"encoding/json"
	"fmt"
	"path"
	"strings"
)

// IsTable reports whether the name is that of a CSV or TSV file, whose first row is usually a header.
func IsTable(name string) bool {
	ext := extension(name)
	return ext == ".csv" || ext == ".tsv"
}

func isJSONName(name string) bool {
	ext := extension(name)
	return ext == ".json" || ext == ".jsonl" || ext == ".ndjson"
}

func extension(name string) string { return path.Ext(strings.TrimSuffix(strings.ToLower(name), ".gz")) }

// Samples returns the records of a file that decompresses to at most limit bytes.
//
//	.csv, .tsv   its rows, including the header; quoted cells may contain newlines
//	JSON         the array elements or documents of multi-line JSON, each compacted to one line
//	all others   its non-blank lines, without line endings
func Samples(name string, raw []byte, limit int) ([][]byte, error) {
	src, err := Text(raw, limit)
	if err != nil {
		return nil, err
	}
	if IsTable(name) {
		return NewTable(src, 0).Rows()
	}
	lines := appendLines(nil, src)
	documents, err := documents(src, lines, extension(name) == ".json")
	if documents != nil || err != nil {
		return documents, err
	}
	return lines, nil
}

func appendLines(list [][]byte, text []byte) [][]byte {
	for line := range bytes.Lines(text) {
		if len(bytes.TrimSpace(line)) > 0 {
			list = append(list, bytes.TrimRight(line, "\r\n"))
		}
	}
	return list
}

// rows splits at newlines outside quotes, and drops rows without content. Only a quote at the start of a cell opens, so
// that 5" is plain text. An escaped quote ("") closes and reopens. above is the number of the file's lines above text.
func rows(text []byte, above int) (list [][]byte, err error) {
	add := func(row []byte) {
		if len(bytes.Trim(row, ",;\t \r")) > 0 {
			list = append(list, bytes.TrimRight(row, "\r"))
		}
	}
	begin, quoted := eachRow(text, add)
	if quoted {
		return nil, fmt.Errorf("has a quote in the row at line %d that is never closed", above+lineAt(text, begin))
	}
	add(text[begin:])
	return list, nil
}

// eachRow visits the rows that end in a newline. It returns where the rest begins, and whether that ends inside quotes.
func eachRow(text []byte, visit func(row []byte)) (begin int, quoted bool) {
	end := 0
	for line := range bytes.Lines(text) {
		quoted, end = endsQuoted(line, quoted), end+len(line)
		if !quoted && text[end-1] == '\n' {
			visit(text[begin : end-1])
			begin = end
		}
	}
	return begin, quoted
}

// endsQuoted reports whether a line ends inside quotes, given whether it starts there.
func endsQuoted(line []byte, quoted bool) bool {
	for mayOpen := true; ; {
		before, after, found := bytes.Cut(line, []byte(`"`))
		if !found {
			return quoted
		}
		if before = bytes.TrimRight(before, " "); len(before) > 0 {
			mayOpen = strings.IndexByte(",;|\t", before[len(before)-1]) >= 0
		}
		if quoted || mayOpen {
			quoted, mayOpen = !quoted, true
		}
		line = after
	}
}

// IsDocument reports whether data is a JSON object or array.
func IsDocument(data []byte) bool {
	start := bytes.TrimLeft(data, " \t\r\n")
	return len(start) > 0 && (start[0] == '{' || start[0] == '[') && json.Valid(data)
}

func lineAt(text []byte, offset int) int { return 1 + bytes.Count(text[:offset], []byte("\n")) }

// documents returns the documents or array elements of multi-line JSON, or nil for NDJSON and non-JSON text. If whole
// is set, the file should be one document, so a single-line array is split too.
func documents(text []byte, lines [][]byte, whole bool) (list [][]byte, err error) {
	if len(lines) == 0 {
		return nil, nil
	}
	first := bytes.TrimSpace(lines[0])
	if first[0] != '{' && first[0] != '[' || !(whole && len(lines) == 1) && json.Valid(first) {
		return nil, nil
	}
	compact := func(document []byte) {
		var out bytes.Buffer
		_ = json.Compact(&out, document) // already decoded, so it is valid
		list = append(list, out.Bytes())
	}
	d := json.NewDecoder(bytes.NewReader(text))
	for d.More() {
		var document json.RawMessage
		if err := d.Decode(&document); err != nil {
			if len(first) > 1 && !(whole && len(lines) > 1) {
				return nil, nil // lines that only start like JSON: "[info] started"
			}
			at := len(text) - len(bytes.TrimLeft(text[d.InputOffset():], " \t\r\n"))
			return nil, fmt.Errorf("is not valid JSON in the document that starts in line %d: %w", lineAt(text, at), err)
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
	return list, nil
}
