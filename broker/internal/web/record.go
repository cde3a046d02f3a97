package web

import (
	"encoding/hex"
	"fmt"
	"math"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/streambus/streambus/broker/internal/search"
)

const (
	detailFieldBytes = 256 << 10 // of a key or value on a record's page; the rest needs a download
	hexBytes         = 4 << 10
	formBytes        = 8 << 10 // of a record that is copied to the produce form, through a URL
	maxDownloads     = 2
)

func recordURL(topic string, partition int32, offset int64) string {
	return pathTo(fmt.Sprintf("%s/records/%d/%d", topicPath(topic), partition, offset))
}

// recordRow is a line of a list of records.
type recordRow struct {
	search.Record
	Key, Value content
}

func rowOf(r search.Record) recordRow {
	return recordRow{Record: r, Key: contentOf(r.Key), Value: contentOf(r.Value)}
}

// Timestamp returns the record's time in UTC, with milliseconds.
func (r recordRow) Timestamp() string {
	if r.Time < 0 {
		return unknown
	}
	return time.UnixMilli(r.Time).UTC().Format("2006-01-02 15:04:05.000")
}

// recordDetail is one record. A request with the parameter step gets only the block "record".
type recordDetail struct {
	recordRow
	Topic, URL string
	Asked      int64 // the offset in the URL, which may hold no record
	Headers    [][2]content
	Hex        string // of the value's first bytes
	HexSize    int
	Copy       *action
}

// readRecord returns the first record at or after the offset in the path.
func (r *request) readRecord(fieldBytes int) (record search.Record, asked int64, err error) {
	partition, err1 := strconv.ParseInt(r.PathValue("partition"), 10, 32)
	asked, err2 := strconv.ParseInt(r.PathValue("offset"), 10, 64)
	if err1 != nil || err2 != nil || partition < 0 || asked < 0 {
		return record, 0, statusError{http.StatusNotFound, "A record's address ends with its partition and its offset."}
	}
	req := search.Request{Topic: r.PathValue("topic"), Uncommitted: true, Matches: 1, FieldBytes: fieldBytes}
	for cursor := search.NewCursor([]int32{int32(partition)}, asked, math.MaxInt64, false); len(cursor.Pending()) > 0; {
		switch step, err := r.observer().Search(r.ctx, req, cursor); {
		case err != nil:
			return record, 0, err
		case cursor.Skipped > 0:
			return record, 0, statusError{http.StatusServiceUnavailable,
				"The record's batch is too large for the broker to decompress. Read it with `streambus topic consume`."}
		case len(step.Records) > 0:
			return step.Records[0], asked, nil
		case len(step.Failures) > 0:
			return record, 0, statusError{http.StatusServiceUnavailable, "The partition cannot be read now: " + step.Failures[0].Reason + "."}
		case step.Throttle > 0 && len(cursor.Pending()) > 0:
			return record, 0, statusError{http.StatusServiceUnavailable,
				"Your fetch quota is used up. Try again in " + formatDuration(step.Throttle) + "."}
		}
	}
	return record, 0, statusError{http.StatusNotFound, fmt.Sprintf("Partition %d has no record at or after offset %d.", partition, asked)}
}

func recordPage(r *request) (any, error) {
	record, asked, err := r.readRecord(detailFieldBytes)
	if err != nil {
		return nil, err
	}
	d := &recordDetail{recordRow: rowOf(record), Topic: r.PathValue("topic"), Asked: asked, HexSize: min(len(record.Value.Data), hexBytes)}
	d.URL, d.Hex = recordURL(d.Topic, d.Partition, d.Offset), hex.Dump(record.Value.Data[:d.HexSize])
	for _, h := range record.Headers {
		d.Headers = append(d.Headers, [2]content{contentOf(search.Field{Data: h.Name, Size: len(h.Name)}), contentOf(h.Value)})
	}
	if d.Copy = d.copyAction(r); r.Param("step") != "" {
		return fragment{"record", d}, nil
	}
	return d, nil
}

// copyAction returns the button that opens the produce form with this record, or nil if the form cannot hold it exactly.
func (d *recordDetail) copyAction(r *request) *action {
	key, value := d.Record.Key, d.Record.Value
	size, headers := key.Size+value.Size, []string(nil)
	for _, h := range d.Record.Headers {
		line := string(h.Name) + "=" + string(h.Value.Data)
		if size += len(h.Name) + h.Value.Size; len(h.Name) == 0 || h.Value.Size < 0 || strings.Contains(string(h.Name), "=") ||
			!fitsForm(line, false) || line != strings.TrimSpace(line) {
			return nil
		}
		headers = append(headers, line)
	}
	if size > formBytes || key.Size == 0 || len(headers) != d.HeaderCount {
		return nil
	}
	encoding, k, v, tombstone := "text", string(key.Data), string(value.Data), ""
	if !fitsForm(k, false) || !fitsForm(v, true) {
		encoding, k, v = "hex", hex.EncodeToString(key.Data), hex.EncodeToString(value.Data)
	}
	if value.Size < 0 {
		tombstone = "on"
	}
	a := r.Action("produce", "topic", d.Topic, "key", k, "value", v, "encoding", encoding, "tombstone", tombstone,
		"headers", strings.Join(headers, "\n"))
	if a != nil {
		a.Label = "Copy to form"
	}
	return a
}

// fitsForm reports whether a text field returns s unchanged.
func fitsForm(s string, lines bool) bool {
	return isText([]byte(s)) && string(escapeInvisible([]byte(s))) == s && !strings.HasPrefix(s, "\n") &&
		(lines || !strings.Contains(s, "\n"))
}

// downloadRecord sends a record's key or value as it is stored. Browsers never render it (W6).
func downloadRecord(r *request) (any, error) {
	name := r.PathValue("field")
	if name != "key" && name != "value" {
		return nil, statusError{http.StatusNotFound, "Only a record's key and value can be downloaded."}
	}
	select { // a slow client holds the record in memory
	case r.console.downloads <- struct{}{}:
	default:
		return nil, statusError{http.StatusServiceUnavailable,
			fmt.Sprintf("This broker is already sending %d records. Try again in a moment.", maxDownloads)}
	}
	send, err := r.download(name)
	if err != nil {
		<-r.console.downloads
		return nil, err
	}
	return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		defer func() { <-r.console.downloads }()
		send(w)
	}), nil
}

func (r *request) download(name string) (send func(http.ResponseWriter), err error) {
	record, asked, err := r.readRecord(search.MaxFieldBytes)
	if err != nil {
		return nil, err
	}
	f := record.Value
	if name == "key" {
		f = record.Key
	}
	switch {
	case record.Offset != asked || f.Size < 0:
		return nil, statusError{http.StatusNotFound, fmt.Sprintf("There is no %s at offset %d.", name, asked)}
	case len(f.Data) < f.Size:
		return nil, invalid("The %s exceeds the limit of %s. Read it with `streambus topic consume`.", name, formatBytes(search.MaxFieldBytes))
	}
	return func(w http.ResponseWriter) {
		w.Header().Set("Content-Type", "application/octet-stream")
		w.Header().Set("Content-Length", strconv.Itoa(f.Size))
		// the topic exists, so its name has only safe characters
		w.Header().Set("Content-Disposition",
			fmt.Sprintf(`attachment; filename="%s-%d-%d.%s.bin"`, r.PathValue("topic"), record.Partition, record.Offset, name))
		_, _ = w.Write(f.Data) // fails only if the client is gone
	}, nil
}
