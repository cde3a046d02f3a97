package web

import (
	"bytes"
	"encoding/csv"
	"encoding/json"
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"time"

	"github.com/streambus/streambus/broker/internal/console/content"
	"github.com/streambus/streambus/broker/internal/console/search"
	"github.com/streambus/streambus/internal/sleep"
)

// Limits of an export, which is built in memory so that an error never leaves a file that looks complete (W9, W12).
const (
	maxExportRecords = 10_000
	maxExportBytes   = 32 << 20
	exportTime       = requestTimeout / 2 // after it, no further step starts
)

// exportRecords sends the matches of a search as JSON lines or CSV. Its last lines say what it lacks, if anything.
func exportRecords(r *request) (any, error) {
	return r.download(func() (*attachment, error) {
		file := &attachment{contentType: "application/jsonl"}
		format, write := r.Param("format"), func(record *content.Record) { file.body = record.AppendJSON(file.body) }
		note := func(text string) { file.body = fmt.Appendf(file.body, "{\"notice\":%q}\n", text) }
		if format == "csv" {
			file.contentType, file.body = "text/csv; charset=utf-8", []byte(csvHeading)
			write = func(record *content.Record) { file.body = appendCSV(file.body, record) }
			note = func(text string) { file.body = fmt.Appendf(file.body, ",,,,,,%q\n", text) }
		} else if format != "jsonl" {
			return nil, invalid("The format must be `jsonl` or `csv`.")
		}
		s, err := r.newSearch()
		if err != nil {
			return nil, err
		}

		n, complete, err := r.export(s, func(record *content.Record) bool { write(record); return len(file.body) < maxExportBytes })
		if s.cursor.Undecoded {
			note(undecodedNotice)
		}
		file.name = r.PathValue("topic") + "." + format
		if !complete {
			file.name = fmt.Sprintf("%s-first-%d.%s", r.PathValue("topic"), n, format)
			note(fmt.Sprintf("This export is incomplete: it stopped after %s, at its limit of %s records, %s or %s. "+
				"The command under Query syntax has no limit.", plural(n, "record"), formatCount(maxExportRecords),
				formatBytes(maxExportBytes), formatDuration(exportTime)))
		}
		return file, err
	})
}

// export passes whole records to write, until that reports that it has no more room.
func (r *request) export(s recordSearch, write func(*content.Record) (room bool)) (n int, complete bool, err error) {
	s.request.Matches, s.request.FieldBytes = search.MaxMatches, search.MaxFieldBytes/(search.MaxMatches*search.MaxMatches)
	for deadline := time.Now().Add(exportTime); len(s.cursor.Pending()) > 0; {
		step, err := r.observer().Search(r.ctx, s.request, s.cursor)
		switch {
		case err != nil:
			return n, false, err
		case len(step.Failures) > 0:
			return n, false, statusError{http.StatusServiceUnavailable,
				fmt.Sprintf("Nothing was exported, because partition %d cannot be read now: %s.", step.Failures[0].Partition, step.Failures[0].Reason)}
		case s.cursor.Skipped > 0:
			return n, false, errTooLargeToExport
		}
		for i, record := range step.Records {
			whole, err := r.wholeRecord(record)
			if err != nil {
				return n, false, err
			}
			n++
			if !write(whole) || n == maxExportRecords || time.Now().After(deadline) {
				return n, i == len(step.Records)-1 && len(s.cursor.Pending()) == 0, nil
			}
		}
		if len(s.cursor.Pending()) == 0 {
			break
		} else if time.Until(deadline) < step.Throttle {
			return n, false, nil
		}
		if sleep.For(r.ctx, step.Throttle) != nil {
			return n, false, r.ctx.Err()
		}
	}
	return n, true, nil
}

var errTooLargeToExport = invalid("Nothing was exported, because a record is too large or has too many headers. " +
	"The command under Query syntax exports it with `--format json`.")

// wholeRecord converts a match. It reads the record again if the search has truncated it.
func (r *request) wholeRecord(m search.Record) (_ *content.Record, err error) {
	if offset := m.Offset; m.Truncated() {
		if m, err = r.readRecord(m.Partition, offset, maxExportBytes); err != nil {
			return nil, err
		} else if m.Offset != offset {
			return nil, statusError{http.StatusServiceUnavailable, "Nothing was exported, because a record was deleted meanwhile. Try again."}
		} else if m.Truncated() {
			return nil, errTooLargeToExport
		}
	}
	field := func(f search.Field, plain func([]byte) content.Field) content.Field {
		switch {
		case f.Size < 0:
			return content.Field{}
		case f.JSONSize > 0:
			return content.Field{Data: content.Readable(nil, f.JSON), Schema: f.Schema}
		}
		return plain(append([]byte{}, f.Data...))
	}
	asStored := func(data []byte) content.Field { return content.Field{Data: data} }
	out := &content.Record{Topic: r.PathValue("topic"), Partition: m.Partition, Offset: m.Offset, Time: time.UnixMilli(m.Time),
		Key: field(m.Key, content.KeyField), Value: field(m.Value, asStored), Aborted: m.Aborted}
	for _, h := range m.Headers {
		out.Headers = append(out.Headers, content.Header{Key: string(h.Name), Value: field(h.Value, asStored).Data})
	}
	return out, nil
}

// csvHeading starts with a byte order mark, without which Excel does not read UTF-8.
const csvHeading = "\ufefftime,partition,offset,key,value,headers,notes\n"

func appendCSV(dst []byte, r *content.Record) []byte {
	var headers, notes []string
	if r.Aborted {
		notes = append(notes, "aborted")
	}
	if r.Value.Data == nil {
		notes = append(notes, "tombstone")
	}
	for _, h := range r.Headers {
		headers = append(headers, h.Key+"="+cellText(content.Field{Data: h.Value}))
	}
	out := bytes.NewBuffer(dst)
	_ = csv.NewWriter(out).WriteAll([][]string{{r.Time.UTC().Format(preciseTime), fmt.Sprint(r.Partition), fmt.Sprint(r.Offset),
		asText(cellText(r.Key)), asText(cellText(r.Value)), asText(strings.Join(headers, "\n")),
		strings.Join(notes, " ")}}) // a bytes.Buffer cannot fail
	return out.Bytes()
}

// cellText returns a key or value as a page shows it, without the quotes of a decoded string.
func cellText(f content.Field) (text string) {
	switch {
	case f.Schema != "" && f.Data[0] == '"' && json.Unmarshal(f.Data, &text) == nil:
		return text
	case !content.IsText(f.Data):
		return fmt.Sprintf("% x", f.Data)
	case content.Escaped(f.Data) && json.Valid(f.Data):
		return string(content.Readable(nil, f.Data))
	}
	return string(f.Data)
}

var (
	// reinterpreted matches what a spreadsheet would run as a formula, or read as a number, date, time or truth value. It
	// also matches the apostrophe that prevents this, so that a program can remove it again.
	reinterpreted = regexp.MustCompile(`(?i)^(\s*[-=+@]|['\t\r]|(true|false|[$€£(. ]*\d[-\d.,:/%) ]*|[\d.]+e[-+]?\d+|` +
		`(\d+[-/ ]?)?(jan|feb|mar|march|apr|may|jun|jul|aug|sep|sept|oct|nov|dec)[-/ ]?\d+)$)`)
	// plainNumber matches the numbers that a spreadsheet shows unchanged.
	plainNumber = regexp.MustCompile(`^(0|[1-9]\d{0,10})$`)
)

// asText marks a cell as text if a spreadsheet would take it for something else (W6).
func asText(cell string) string {
	if reinterpreted.MatchString(cell) && !plainNumber.MatchString(cell) {
		return "'" + cell
	}
	return cell
}
