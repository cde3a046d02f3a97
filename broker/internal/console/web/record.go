package web

import (
	"encoding/hex"
	"fmt"
	"math"
	"net/http"
	"strconv"
	"time"

	"github.com/streambus/streambus/broker/internal/console/search"
)

const (
	detailFieldBytes = 256 << 10 // of a key or value on a record's page; the rest needs a download
	hexBytes         = 4 << 10
	preciseTime      = "2006-01-02 15:04:05.000"
)

func recordURL(topic string, partition int32, offset int64) string {
	return pathTo(fmt.Sprintf("%s/records/%d/%d", topicPath(topic), partition, offset))
}

// recordRow is a line of a list of records.
type recordRow struct {
	search.Record
	Key, Value display
}

func rowOf(r search.Record) recordRow {
	return recordRow{Record: r, Key: keyDisplayOf(r.Key), Value: displayOf(r.Value)}
}

// Timestamp returns the record's time in UTC, with milliseconds.
func (r recordRow) Timestamp() string {
	if r.Time < 0 {
		return unknown
	}
	return time.UnixMilli(r.Time).UTC().Format(preciseTime)
}

// recordDetail is one record. A request with the parameter step gets only the block "record".
type recordDetail struct {
	recordRow
	Topic, URL string
	Asked      int64 // the offset in the URL, which may hold no record
	Headers    [][2]display
	Hex        string // of the value's first bytes
	HexSize    int
	Copy       *action
}

// recordInPath returns the first record at or after the offset in the path.
func (r *request) recordInPath(fieldBytes int) (record search.Record, asked int64, err error) {
	partition, err1 := strconv.ParseInt(r.PathValue("partition"), 10, 32)
	asked, err2 := strconv.ParseInt(r.PathValue("offset"), 10, 64)
	if err1 != nil || err2 != nil || partition < 0 || asked < 0 {
		return record, 0, statusError{http.StatusNotFound, "A record's address ends with its partition and its offset."}
	}
	record, err = r.readRecord(int32(partition), asked, fieldBytes)
	return record, asked, err
}

// readRecord returns the first record at or after an offset of the topic in the path.
func (r *request) readRecord(partition int32, offset int64, fieldBytes int) (record search.Record, err error) {
	req := search.Request{Topic: r.PathValue("topic"), Uncommitted: true, Matches: 1, FieldBytes: fieldBytes}
	for cursor := search.NewCursor([]int32{partition}, offset, math.MaxInt64, false); len(cursor.Pending()) > 0; {
		switch step, err := r.observer().Search(r.ctx, req, cursor); {
		case err != nil:
			return record, err
		case cursor.Skipped > 0:
			return record, statusError{http.StatusServiceUnavailable,
				"The record's batch is too large for the broker to decompress. Read it with `streambus topic consume`."}
		case len(step.Records) > 0:
			return step.Records[0], nil
		case len(step.Failures) > 0:
			return record, statusError{http.StatusServiceUnavailable, "The partition cannot be read now: " + step.Failures[0].Reason + "."}
		case step.Throttle > 0 && len(cursor.Pending()) > 0:
			return record, statusError{http.StatusServiceUnavailable,
				"Your quota is used up. Try again in " + formatDuration(step.Throttle) + "."}
		}
	}
	return record, statusError{http.StatusNotFound, fmt.Sprintf("Partition %d has no record at or after offset %d.", partition, offset)}
}

func recordPage(r *request) (any, error) {
	record, asked, err := r.recordInPath(detailFieldBytes)
	if err != nil {
		return nil, err
	}
	d := &recordDetail{recordRow: rowOf(record), Topic: r.PathValue("topic"), Asked: asked, HexSize: min(len(record.Value.Data), hexBytes)}
	d.URL, d.Hex = recordURL(d.Topic, d.Partition, d.Offset), hex.Dump(record.Value.Data[:d.HexSize])
	for _, h := range record.Headers {
		d.Headers = append(d.Headers, [2]display{displayOf(search.Field{Data: h.Name, Size: len(h.Name)}), displayOf(h.Value)})
	}
	d.Copy = r.copyAction(d.Topic, record)
	if r.Param("step") != "" {
		return fragment{"record", d}, nil
	}
	return d, nil
}

// downloadRecord sends a record's key or value as it is stored.
func downloadRecord(r *request) (any, error) {
	name := r.PathValue("field")
	if name != "key" && name != "value" {
		return nil, statusError{http.StatusNotFound, "Only a record's key and value can be downloaded."}
	}
	return r.download(func() (*attachment, error) {
		record, asked, err := r.recordInPath(search.MaxFieldBytes)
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
		return &attachment{fmt.Sprintf("%s-%d-%d.%s.bin", r.PathValue("topic"), record.Partition, record.Offset, name),
			"application/octet-stream", f.Data}, nil
	})
}
