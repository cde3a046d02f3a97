package admit

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/codec"
	"github.com/streambus/streambus/tools/testenv"
)

const now = int64(1_700_000_000_000)

// rec is a record of a test batch.
type rec struct {
	ms  int64
	key string
}

func build(t *testing.T, c batch.Codec, recs ...rec) batch.Batch {
	t.Helper()
	b := batch.Builder{ProducerID: 5, ProducerEpoch: 2, BaseSequence: 9, Sequenced: true}
	for i, r := range recs {
		var key []byte
		if r.key != "" {
			key = []byte(r.key)
		}
		b.Add(time.UnixMilli(r.ms), key, fmt.Appendf(nil, "value %d %s", i, strings.Repeat("x", 50)),
			batch.Header{Key: []byte("h"), Value: []byte("w")})
	}
	out := b.Batch()
	if c == batch.None {
		return out
	}
	packed, err := codec.Encode(make([]byte, batch.HeaderSize), c, out.Records())
	if err != nil {
		t.Fatal(err)
	}
	return out.Recoded(packed, c)
}

// text formats all records of a batch.
func text(t *testing.T, b batch.Batch) string {
	t.Helper()
	if b.Codec() != batch.None {
		records, err := codec.Decode(nil, b.Codec(), b.Records(), 1<<20)
		if err != nil {
			t.Fatal(err)
		}
		b = b.Plain(nil, records)
	}
	var out strings.Builder
	if err := b.Each(func(r batch.Record) bool {
		fmt.Fprintf(&out, "%d %d %s %s %s\n", r.Offset, r.Timestamp, r.Key, r.Value, r.Headers()[0].Value)
		return true
	}); err != nil {
		t.Fatal(err)
	}
	return out.String()
}

func rules(change func(*Rules)) *Rules {
	r := Any
	if change != nil {
		change(&r)
	}
	return &r
}

func TestRejections(t *testing.T) {
	keys := rules(func(r *Rules) { r.RequiresKey = true })
	times := rules(func(r *Rules) { r.BeforeMs, r.AfterMs = 1000, 100 })
	after := rules(func(r *Rules) { r.AfterMs = 100 })
	stamped := rules(func(r *Rules) { r.BeforeMs, r.AfterMs, r.AppendTime = 0, 0, true })
	both := rules(func(r *Rules) { r.BeforeMs, r.RequiresKey = 1000, true })
	late, old := rec{now + 101, "k"}, rec{now - 1001, "k"}
	fine := rec{now, "k"}
	for name, c := range map[string]struct {
		r       *Rules
		recs    []rec
		want    error
		indexes string
	}{
		"all keys":                           {keys, []rec{fine, fine}, nil, ""},
		"keys are missing":                   {keys, []rec{fine, {now, ""}, fine, {now, ""}}, ErrRecord, "1 3"},
		"no keys are needed":                 {rules(nil), []rec{{now, ""}}, nil, ""},
		"timestamps at the limits":           {times, []rec{{now - 1000, ""}, {now + 100, ""}}, nil, ""},
		"too old and too new":                {times, []rec{fine, old, late}, ErrTimestamp, "1 2"},
		"only the late one":                  {after, []rec{fine, late, fine}, ErrTimestamp, "1"},
		"old is fine":                        {after, []rec{old, fine}, nil, ""},
		"no timestamp":                       {times, []rec{{-1, ""}}, nil, ""},
		"log append time ignores timestamps": {stamped, []rec{old, late}, nil, ""},
		"both":                               {both, []rec{{now, ""}, old}, ErrTimestamp, "0 1"},
		"far future":                         {rules(nil), []rec{{math.MaxInt64 / 2, ""}}, nil, ""},
		"distant past":                       {rules(func(r *Rules) { r.BeforeMs = math.MaxInt64 - 1 }), []rec{{0, ""}}, nil, ""},
	} {
		for _, codec := range all {
			b := build(t, codec, c.recs...)
			before := bytes.Clone(b)
			_, err := c.r.Admit(b, now)
			if !errors.Is(err, c.want) || c.want == nil && err != nil {
				t.Errorf("%s, codec %d: %v, want %v", name, codec, err, c.want)
				continue
			}
			if err != nil && !bytes.Equal(b, before) {
				t.Errorf("A3: %s, codec %d: the batch has changed", name, codec)
			}
			var indexes []string
			if bad := (*Rejection)(nil); errors.As(err, &bad) {
				for _, f := range bad.Records {
					indexes = append(indexes, fmt.Sprint(f.Index))
				}
			}
			if got := strings.Join(indexes, " "); got != c.indexes {
				t.Errorf("%s, codec %d: records %s, want %s", name, codec, got, c.indexes)
			}
		}
	}
}

func TestProducerMustNotStamp(t *testing.T) {
	b := build(t, batch.None, rec{now, "k"})
	b.StampTime(1)
	if _, err := rules(func(r *Rules) { r.AppendTime = true }).Admit(b, now); !errors.Is(err, ErrTimestamp) {
		t.Error(err)
	}
}

func TestRecodingAndStampingKeepTheRecords(t *testing.T) {
	for _, from := range all {
		for _, to := range all {
			for _, stamp := range []bool{false, true} {
				b := build(t, from, rec{now, "a"}, rec{now - 5, ""}, rec{now + 5, "c"})
				want := text(t, b)
				out, err := rules(func(r *Rules) { r.Recode, r.Codec, r.AppendTime = true, to, stamp }).Admit(b, now+1000)
				if err != nil {
					t.Fatal(err)
				}
				if err := out.CheckFresh(); err != nil || out.Codec() != to || out.ProducerID() != 5 ||
					out.BaseSequence() != 9 || out.LogAppendTime() != stamp {
					t.Errorf("%d to %d: %v", from, to, err)
				}
				if !stamp && text(t, out) != want {
					t.Errorf("%d to %d:\n%s, want\n%s", from, to, text(t, out), want)
				}
				if stamp && (out.MaxTimestamp() != now+1000 || strings.Count(text(t, out), fmt.Sprint(now+1000)) != 3) {
					t.Errorf("%d to %d is stamped:\n%s", from, to, text(t, out))
				}
				if from == to && &out[0] != &b[0] {
					t.Errorf("A1: %d to %d was copied", from, to)
				}
			}
		}
	}
}

func TestHostileRecords(t *testing.T) {
	good := build(t, batch.None, rec{now, "k"})
	pack := func(c batch.Codec, plain []byte) batch.Batch {
		packed, err := codec.Encode(make([]byte, batch.HeaderSize), c, plain)
		if err != nil {
			t.Fatal(err)
		}
		return good.Recoded(packed, c)
	}
	r := rules(func(r *Rules) { r.Recode, r.Codec = true, batch.LZ4 })
	for name, c := range map[string]struct {
		b    batch.Batch
		want error
	}{
		"a bomb":        {pack(batch.Zstd, make([]byte, MaxDecompressedBytes+1)), ErrDecompressedSize},
		"not zstd":      {good.Recoded(append(make([]byte, batch.HeaderSize), "junk"...), batch.Zstd), ErrRecord},
		"no records":    {pack(batch.Gzip, nil), ErrRecord},
		"junk in it":    {pack(batch.Gzip, []byte("junk")), ErrRecord},
		"trailing byte": {pack(batch.Gzip, append(bytes.Clone(good.Records()), 0)), ErrRecord},
	} {
		if _, err := r.Admit(c.b, now); !errors.Is(err, c.want) {
			t.Errorf("%s: %v, want %v", name, err, c.want)
		}
	}
}

func TestRecordErrorsAreBounded(t *testing.T) {
	recs := make([]rec, 5000)
	_, err := rules(func(r *Rules) { r.RequiresKey = true }).Admit(build(t, batch.None, recs...), now)
	bad := (*Rejection)(nil)
	if !errors.As(err, &bad) || len(bad.Records) != maxRecordErrors || bad.Total != 5000 {
		t.Errorf("%v", err)
	}
}

// claim gives a batch a false max timestamp and a valid CRC.
func claim(b batch.Batch, ms int64) batch.Batch {
	b = bytes.Clone(b)
	b.SetMaxTimestamp(ms)
	return b
}

// TestMaxTimestampIsRecomputed covers wrong headers: Sarama before 1.45.1 writes -1, and other clients write the last
// record's timestamp or an arbitrary one.
func TestMaxTimestampIsRecomputed(t *testing.T) {
	for _, c := range all {
		honest := build(t, c, rec{now - 5000, "a"}, rec{now - 10, "b"}, rec{now - 4000, "c"})
		for name, ms := range map[string]int64{"none": -1, "zero": 0, "too low": now - 4999,
			"the last one's": now - 4000, "right": now - 10, "too high": now + 7_200_000, "microseconds": now * 1000} {
			out, err := rules(func(r *Rules) { r.AfterMs = 3_600_000 }).Admit(claim(honest, ms), now)
			if err != nil || !bytes.Equal(out, honest) {
				t.Errorf("codec %d, %s: %v, largest timestamp is %d before now", c, name, err, now-out.MaxTimestamp())
			}
		}
		stamped := bytes.Clone(honest)
		batch.Batch(stamped).StampTime(now + 9_000_000)
		if out, err := rules(func(r *Rules) { r.AfterMs = 3_600_000 }).Admit(stamped, now); err != nil || !bytes.Equal(out, honest) {
			t.Errorf("codec %d, batch marked as LogAppendTime: %v", c, err)
		}
		late := build(t, c, rec{now, "a"}, rec{now + 200, "b"}, rec{now, "c"})
		_, err := rules(func(r *Rules) { r.AfterMs = 100 }).Admit(claim(late, now), now)
		if bad := (*Rejection)(nil); !errors.As(err, &bad) || bad.Records[0].Index != 1 || bad.Total != 1 {
			t.Errorf("codec %d, future timestamp hidden by the header: %v", c, err)
		}
		if out, err := rules(nil).Admit(build(t, c, rec{-1, "a"}, rec{-1, "b"}), now); err != nil || out.MaxTimestamp() != -1 {
			t.Errorf("codec %d, no timestamp: %v", c, err)
		}
	}
}

var all = []batch.Codec{batch.None, batch.Gzip, batch.Snappy, batch.LZ4, batch.Zstd}

// TestUnreadableBatchesAreRejected covers batches that would block a consumer forever.
func TestUnreadableBatchesAreRejected(t *testing.T) {
	good := build(t, batch.None, rec{now, "a"}, rec{now, "b"}, rec{now, "c"})
	pack := func(c batch.Codec, records []byte) []byte {
		packed, err := codec.Encode(nil, c, records)
		if err != nil {
			t.Fatal(err)
		}
		return packed
	}
	counted := func(n int32, records []byte, c batch.Codec) batch.Batch {
		head := batch.Batch(bytes.Clone(good))
		binary.BigEndian.PutUint32(head[23:], uint32(n-1)) // lastOffsetDelta
		binary.BigEndian.PutUint32(head[57:], uint32(n))   // records
		return head.Recoded(append(make([]byte, batch.HeaderSize), records...), c)
	}
	deltas := func(d ...byte) []byte { // records of 7 bytes: length, attributes, time, offset, no key, no value, no headers
		var out []byte
		for _, x := range d {
			out = append(out, 12, 0, 0, 2*x, 1, 1, 0)
		}
		return out
	}
	for _, c := range all {
		packed := pack(c, good.Records())
		cases := map[string]batch.Batch{
			"more records than there are":  counted(50, packed, c),
			"fewer records than there are": counted(1, packed, c),
			"offset deltas are all 0":      counted(3, pack(c, deltas(0, 0, 0)), c),
			"offset deltas have a gap":     counted(3, pack(c, deltas(0, 2, 3)), c),
			"offset deltas begin at 1":     counted(3, pack(c, deltas(1, 2, 3)), c),
			"truncated record":             counted(3, pack(c, good.Records()[:len(good.Records())-1]), c),
			"no bytes":                     counted(3, nil, c),
			"garbage":                      counted(3, []byte("garbage"), c),
			"the end is missing":           counted(3, packed[:len(packed)-1], c),
		}
		if c != batch.None {
			cases["another codec's bytes"] = counted(3, pack(c%4+1, good.Records()), c)
		}
		for name, b := range cases {
			for _, r := range []*Rules{rules(nil), rules(func(r *Rules) { r.AppendTime = true })} {
				if _, err := r.Admit(b, now); !errors.Is(err, ErrRecord) {
					t.Errorf("codec %d, %s: %v", c, name, err)
				}
			}
		}
		if _, err := rules(nil).Admit(counted(3, pack(c, deltas(0, 1, 2)), c), now); err != nil {
			t.Errorf("codec %d, valid batch: %v", c, err)
		}
		b := build(t, c, rec{now, "k"})
		b.Stamp(17, batch.NoEpoch)
		if !errors.Is(func() error { _, err := rules(nil).Admit(b, now); return err }(), ErrRecord) {
			t.Errorf("codec %d: base offset 17 was accepted", c)
		}
	}
}

// TestTrust checks that a trusted producer's batch is scanned only if its header is implausible or a rule requires it.
func TestTrust(t *testing.T) {
	trusting := rules(func(r *Rules) { r.Trust, r.AfterMs = true, 100 })
	good := build(t, batch.LZ4, rec{now - 50, "a"}, rec{now, ""})
	garbage := good.Recoded(append(make([]byte, batch.HeaderSize), "garbage"...), batch.LZ4)
	if _, err := trusting.Admit(garbage, now); err != nil {
		t.Errorf("a trusted producer's batch was decompressed: %v", err)
	}
	for name, ms := range map[string]int64{"none": -1, "below the first": now - 51, "too late": now + 101} {
		if out, err := trusting.Admit(claim(good, ms), now); err != nil || out.MaxTimestamp() != now {
			t.Errorf("%s: %v", name, err)
		}
		if _, err := trusting.Admit(claim(garbage, ms), now); !errors.Is(err, ErrRecord) {
			t.Errorf("%s, garbage: %v", name, err)
		}
	}
	for name, r := range map[string]*Rules{
		"keys":  rules(func(r *Rules) { r.Trust, r.RequiresKey = true, true }),
		"times": rules(func(r *Rules) { r.Trust, r.BeforeMs = true, 20 }),
	} {
		if _, err := r.Admit(good, now); err == nil {
			t.Errorf("%s are not checked", name)
		}
	}
	if _, err := trusting.Admit(build(t, batch.None, rec{now + 101, "k"}), now); !errors.Is(err, ErrTimestamp) {
		t.Errorf("not compressed, too late: %v", err)
	}
}

// TestMaxBytesRaisesDecompressedLimit checks that a topic that accepts large records accepts them compressed too.
func TestMaxBytesRaisesDecompressedLimit(t *testing.T) {
	good := build(t, batch.None, rec{now, "k"})
	for _, c := range all[1:] {
		var b batch.Builder
		b.Add(time.UnixMilli(now), []byte("k"), make([]byte, MaxDecompressedBytes+1000))
		packed, err := codec.Encode(make([]byte, batch.HeaderSize), c, b.Batch().Records())
		if err != nil {
			t.Fatal(err)
		}
		large := good.Recoded(packed, c)
		for _, r := range []Rules{{RequiresKey: true}, {Recode: true, Codec: c%4 + 1}} {
			r.AppendTime = true
			if _, err := r.Admit(bytes.Clone(large), now); !errors.Is(err, ErrDecompressedSize) {
				t.Errorf("codec %d: %v, want %v", c, err, ErrDecompressedSize)
			}
			r.MaxBytes = MaxDecompressedBytes + 2000
			if _, err := r.Admit(bytes.Clone(large), now); err != nil {
				t.Errorf("codec %d, max.message.bytes is larger: %v", c, err)
			}
		}
	}
}

// TestSteadyStateAllocatesNothing checks A1, including batches that are decompressed and get their max timestamp fixed.
func TestSteadyStateAllocatesNothing(t *testing.T) {
	recs := slices.Repeat([]rec{{now, "k"}}, 2000)
	r := rules(func(r *Rules) { r.AfterMs = 1000 })
	for _, c := range all {
		b := build(t, c, recs...)
		most := 0.0
		if c == batch.Gzip || testenv.Race { // flate builds Huffman link tables; under -race pools drop at random
			most = 100
		}
		if n := testing.AllocsPerRun(100, func() {
			b.SetMaxTimestamp(-1)
			if _, err := r.Admit(b, now); err != nil {
				t.Fatal(err)
			}
		}); n > most {
			t.Errorf("A1: codec %d: %v allocations", c, n)
		}
	}
}

// FuzzAdmit checks that Admit terminates on any compressed data, and that every batch it accepts is valid.
func FuzzAdmit(f *testing.F) {
	var b batch.Builder
	b.Add(time.UnixMilli(now), []byte("k"), []byte("v"))
	good := b.Batch()
	for _, c := range []batch.Codec{batch.Gzip, batch.Snappy, batch.LZ4, batch.Zstd} {
		packed, _ := codec.Encode(nil, c, good.Records())
		f.Add(packed, uint8(c), uint8(batch.None))
		f.Add(packed, uint8(c), uint8(255))
		// Kafka ignores a trailing byte in most codecs, but Decode does not (A4).
		f.Add(append(packed, 1), uint8(c), uint8(255))
	}
	f.Fuzz(func(t *testing.T, records []byte, from, to uint8) {
		in := good.Recoded(append(make([]byte, batch.HeaderSize), records...), batch.Codec(from%5))
		if in.CheckFresh() != nil {
			return
		}
		r := Rules{Recode: to < 128, Codec: batch.Codec(to % 5), BeforeMs: 1000, AfterMs: 1000, RequiresKey: true}
		out, err := r.Admit(in, now)
		if err != nil {
			return
		}
		plain, err := codec.Decode(nil, out.Codec(), out.Records(), MaxDecompressedBytes)
		if err != nil {
			t.Fatal(err)
		}
		if err := out.Plain(nil, plain).CheckRecords(); err != nil {
			t.Fatal(err)
		}
		if err := out.CheckFresh(); err != nil {
			t.Fatal(err)
		}
	})
}

// TestCompressionLevel checks that recompression uses the topic's level.
func TestCompressionLevel(t *testing.T) {
	var records []rec
	for i := range 500 {
		records = append(records, rec{now, fmt.Sprintf("{\"user\":%d,\"state\":\"open\"}", i*i%977)})
	}
	size := func(level int) int {
		out, err := rules(func(r *Rules) { r.Recode, r.Codec, r.Levels.Gzip = true, batch.Gzip, level }).Admit(build(t,
			batch.None, records...), now)
		if err != nil {
			t.Fatal(err)
		}
		return len(out)
	}
	if fast, small := size(1), size(9); small >= fast {
		t.Errorf("%d bytes at level 1, %d at level 9", fast, small)
	}
}

func TestMaxRecordBytes(t *testing.T) {
	for _, key := range []string{"k", strings.Repeat("k", 300_000)} { // the second spans several decompressed pieces
		size, _ := binary.Varint(build(t, batch.None, rec{now, key}).Records())
		for _, c := range []batch.Codec{batch.None, batch.Gzip, batch.Snappy, batch.LZ4, batch.Zstd} {
			for name, mode := range map[string]func(*Rules){
				"checked":      nil,
				"trusted":      func(r *Rules) { r.Trust = true },
				"recompressed": func(r *Rules) { r.Recode, r.Codec = true, batch.LZ4 },
			} {
				for _, limit := range []int64{size, size - 1} {
					r := rules(mode)
					r.MaxRecordBytes = limit
					_, err := r.Admit(build(t, c, rec{now, ""}, rec{now, key}), now)
					if want := limit < size && c != batch.None; errors.Is(err, ErrRecord) != want || (err != nil) != want {
						t.Errorf("%s, codec %d, record of %d bytes, limit %d: %v", name, c, size, limit, err)
					}
				}
			}
		}
	}
}
