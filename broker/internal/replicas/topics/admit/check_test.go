package admit

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/streambus/streambus/engine/batch"
)

// A Check sees exactly the records that batch.Each does, and a malformed batch is still rejected.
func FuzzCheck(f *testing.F) {
	var builder batch.Builder
	builder.Add(time.UnixMilli(1), nil, []byte{})
	builder.Add(time.UnixMilli(1<<40), []byte("key"), make([]byte, 200),
		batch.Header{Key: []byte("h")}, batch.Header{Key: []byte{}, Value: []byte("v")})
	valid := builder.Batch()
	f.Add(valid.Records())
	f.Add(valid.Records()[:len(valid.Records())-1])
	describe := func(r *batch.Record) string { return fmt.Sprintf("%#v %#v %#v", r.Key, r.Value, r.Headers()) }
	f.Fuzz(func(t *testing.T, records []byte) {
		b := valid.Plain(nil, records)
		var got, want []string
		_, err := Any.AdmitChecked(b, 0, func(r *batch.Record) string {
			got = append(got, describe(r))
			return ""
		})
		if err == nil {
			_ = b.Each(func(r batch.Record) bool { // an error leaves want short
				want = append(want, describe(&r))
				return true
			})
		}
		if err == nil && !slices.Equal(got, want) || (err == nil) != scansStrictly(b) {
			t.Errorf("saw %q, want %q; %v", got, want, err)
		}
	})
}

func scansStrictly(b batch.Batch) bool {
	s := b.Scan(nil)
	s.Strict = true
	for s.Next() {
	}
	return s.Err() == nil
}
