package flow

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/gob"
	"encoding/json"
	"errors"
	"io"
	"os"
	"path/filepath"
	"sync"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/records/stamps"
)

// InputFiles names the files of JSON lines in which the verify hook finds a scenario's records.
type InputFiles struct {
	// Acknowledged records must have an effect, Aborted ones must have none, and Uncertain ones may have one.
	Acknowledged, Aborted, Uncertain string
}

type inputOutcome uint8

const (
	InputAcked inputOutcome = iota
	InputProbe
	InputAborted
	InputUncertain
)

// input is a record in an inputLog. gob does not tell an empty slice from nil, so the flags do.
type input struct {
	Outcome           inputOutcome
	Topic             string
	Partition         int32
	Offset, Timestamp int64
	Key, Value        []byte
	HasKey, HasValue  bool
	Headers           []kgo.RecordHeader
}

// inputLog spools a scenario's records to a temporary file. It converts them to JSON only after the load, because
// decoding them would delay the producers. It is safe for concurrent use, and a nil one discards the records.
type inputLog struct {
	mu      sync.Mutex
	file    *os.File
	buffer  *bufio.Writer
	encoder *gob.Encoder
	err     error
}

func NewInputLog() (*inputLog, error) {
	file, err := os.CreateTemp("", "loadscript-inputs-")
	if err != nil {
		return nil, err
	}
	buffer := bufio.NewWriterSize(file, 256<<10)
	// Without a name, the file cannot outlive a process that is killed.
	return &inputLog{file: file, buffer: buffer, encoder: gob.NewEncoder(buffer)}, os.Remove(file.Name())
}

func (l *inputLog) Add(r *kgo.Record, outcome inputOutcome) {
	if l == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.err = cmp.Or(l.err, l.encoder.Encode(input{
		Outcome: outcome, Topic: r.Topic, Partition: r.Partition, Offset: r.Offset, Timestamp: r.Timestamp.UnixMilli(),
		Key: r.Key, Value: r.Value, HasKey: r.Key != nil, HasValue: r.Value != nil, Headers: r.Headers,
	}))
}

func (l *inputLog) Close() {
	if l != nil {
		_ = l.file.Close() // Nothing reads the file again.
	}
}

// Export writes the files into dir, and returns how many records of the load were acknowledged.
func (l *inputLog) Export(ctx context.Context, dir string, decode Decode) (files InputFiles, acked int64, err error) {
	l.mu.Lock()
	err = cmp.Or(l.err, l.buffer.Flush())
	size, seekErr := l.file.Seek(0, io.SeekCurrent)
	l.mu.Unlock()
	if err != nil || seekErr != nil {
		return files, 0, cmp.Or(err, seekErr)
	}
	files = InputFiles{filepath.Join(dir, "inputs.jsonl"), filepath.Join(dir, "aborted.jsonl"), filepath.Join(dir, "uncertain.jsonl")}
	encoders := map[inputOutcome]*json.Encoder{}
	for outcome, path := range map[inputOutcome]string{InputAcked: files.Acknowledged, InputAborted: files.Aborted, InputUncertain: files.Uncertain} {
		file, createErr := os.Create(path)
		if createErr != nil {
			return files, 0, createErr
		}
		buffer := bufio.NewWriter(file)
		defer func() { err = cmp.Or(err, buffer.Flush(), file.Close()) }()
		encoders[outcome] = json.NewEncoder(buffer)
		encoders[outcome].SetEscapeHTML(false)
	}
	encoders[InputProbe] = encoders[InputAcked]
	for spool := gob.NewDecoder(io.NewSectionReader(l.file, 0, size)); ctx.Err() == nil; {
		var in input
		if err := spool.Decode(&in); errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			return files, 0, err
		}
		if err := encoders[in.Outcome].Encode(in.line(decode)); err != nil {
			return files, 0, err
		}
		if in.Outcome == InputAcked {
			acked++
		}
	}
	return files, acked, ctx.Err()
}

// inputLine is a line of the InputFiles.
type inputLine struct {
	Topic     string         `json:"topic"`
	Partition int32          `json:"partition"`
	Offset    *int64         `json:"offset,omitempty"`
	Timestamp int64          `json:"timestamp"`
	Key       any            `json:"key"`
	Value     any            `json:"value"`
	Headers   map[string]any `json:"headers"`
	Probe     bool           `json:"probe,omitempty"`
}

func (in *input) line(decode Decode) inputLine {
	line := inputLine{Topic: in.Topic, Partition: in.Partition, Timestamp: in.Timestamp, Headers: map[string]any{}, Probe: in.Outcome == InputProbe}
	if in.Outcome == InputAcked || line.Probe {
		line.Offset = &in.Offset
	}
	parts := &RecordParts{Record: &kgo.Record{Key: in.Key, Value: in.Value, Headers: in.Headers}, Topic: in.Topic, decode: decode}
	if in.HasKey {
		line.Key = inputData(parts.Part(plan.Locator{Kind: "key"}))
	}
	if in.HasValue {
		line.Value = inputData(parts.Part(plan.Locator{Kind: "value"}))
	}
	for _, h := range in.Headers {
		if h.Key != stamps.Header {
			line.Headers[h.Key] = inputData(h.Value)
		}
	}
	return line
}

// inputData returns a JSON object or array as it is, other text as a string, and binary data as {"base64": …}. A zero byte
// counts as binary, so that small big-endian integers all have one form.
func inputData(data []byte) any {
	switch trimmed := bytes.TrimSpace(data); {
	case !utf8.Valid(data) || bytes.IndexByte(data, 0) >= 0:
		return map[string][]byte{"base64": data}
	case json.Valid(trimmed) && (trimmed[0] == '{' || trimmed[0] == '['):
		return json.RawMessage(trimmed)
	}
	return string(data)
}
