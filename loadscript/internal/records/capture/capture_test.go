package capture

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

// trailer is the length of the metadata frame and the end frame of written.
const trailer = 2*frameHeader + len("Mnull") + 9

func written(t testing.TB, records []Record) []byte {
	t.Helper()
	var file bytes.Buffer
	w, err := NewWriter(&file, Source{Partitions: map[string]int32{"a": 4, "b": 4}})
	for i := 0; i < len(records) && err == nil; i++ {
		err = w.Write(&records[i])
	}
	if err != nil || w.Close(nil) != nil {
		t.Fatal(err)
	}
	return file.Bytes()
}

func shown(r *Record) string {
	text := fmt.Sprintf("%s/%d@%d %d", r.Topic, r.Partition, r.Offset, r.Timestamp)
	parts := [][]byte{r.Key, r.Value}
	for _, h := range r.Headers {
		parts = append(parts, h.Name, h.Value)
	}
	for _, part := range parts {
		if part == nil {
			text += " null"
		} else {
			text += fmt.Sprintf(" %q", part)
		}
	}
	return text
}

// merged visits the records of a file that Scan accepts, and checks their count and C2.
func merged(t *testing.T, file []byte, visit func(*Index, *Record)) error {
	t.Helper()
	x, err := Scan(bytes.NewReader(file), int64(len(file)))
	if err != nil {
		return err
	}
	for name, topic := range x.Topics {
		m, due := NewMerger(bytes.NewReader(file), x.Select(name)), int64(0)
		for range topic.Records {
			r, err := m.Next()
			if err != nil || r.Due < due || r.Due > x.Last {
				t.Fatalf("after a record due at %d: %+v, %v", due, r, err)
			}
			due = r.Due
			visit(x, r)
		}
		if _, err := m.Next(); err != io.EOF {
			t.Fatalf("after the last record: %v", err)
		}
	}
	return nil
}

func ignore(*Index, *Record) {}

// randomRecords returns pieces of partitions, whose timestamps sometimes go back.
func randomRecords(seed uint64, n, piece int) (records []Record) {
	rng := rand.New(rand.NewPCG(seed, 1))
	data := func() []byte { return [][]byte{nil, {}, {0, 0xff, '\n'}, []byte("text")}[rng.IntN(4)] }
	var clocks [8]int64
	for p := 0; len(records) < n; {
		if rng.IntN(piece) == 0 {
			p = rng.IntN(len(clocks))
		}
		clocks[p] += rng.Int64N(10) - 3
		records = append(records, Record{Topic: []byte{"ab"[p/4]}, Partition: int32(p % 4), Offset: int64(len(records)),
			Timestamp: clocks[p], Key: data(), Value: data(), Headers: slices.Repeat([]Header{{[]byte("h"), data()}}, rng.IntN(3))})
	}
	return records
}

func TestMergeKeepsRecordsAndPartitionOrder(t *testing.T) {
	for seed := range uint64(20) {
		n := 500
		if seed == 0 {
			n = 5 * exactRuns / 2
		}
		records, last := randomRecords(seed, n, int(seed)+1), map[[2]int32]Record{}
		err := merged(t, written(t, records), func(x *Index, r *Record) {
			n--
			partition := [2]int32{int32(r.Topic[0]), r.Partition}
			before, ok := last[partition]
			if shown(r) != shown(&records[r.Offset]) || (ok && r.Offset <= before.Offset) {
				t.Fatalf("seed %d: got %s after offset %d", seed, shown(r), before.Offset)
			}
			if late := r.Due - max(before.Due, r.Timestamp); late < 0 || late > x.Slack || (x.Slack > 0) != (seed == 0) {
				t.Fatalf("seed %d: %s is %d ms late, with a slack of %d", seed, shown(r), late, x.Slack)
			}
			last[partition] = *r
		})
		if err != nil || n != 0 {
			t.Fatalf("seed %d: %d records are missing: %v", seed, n, err)
		}
	}
}

func TestCorruptionIsRefusedWithItsPosition(t *testing.T) {
	records := randomRecords(1, 3, 1)
	file := written(t, records)
	const end = trailer
	shorter := written(t, records[:2])
	files := [][]byte{slices.Concat(file, file), slices.Concat(shorter[:len(shorter)-end], file[len(file)-end:])}
	for i := range file {
		flipped := slices.Clone(file)
		flipped[i] ^= 0x10
		files = append(files, flipped, file[:max(i, 1)])
	}
	for _, corrupt := range files {
		if err := merged(t, corrupt, ignore); !strings.Contains(fmt.Sprint(err), "at byte") {
			t.Fatalf("%q: %v", corrupt, err)
		}
	}
	file[len(file)-end-1]++
	want := fmt.Sprintf("at byte %d, after record 2: the checksum", len(shorter)-end)
	if err := merged(t, file, ignore); !strings.Contains(fmt.Sprint(err), want) {
		t.Errorf("got %v, want %q", err, want)
	}
}

const kcatPrefix = "\ufeff% Auto-selecting Consumer mode\r\n" + `{"topic":"a","partition":1,"offset":2,"tstype":"create","ts":3,"broker":1,`

var kcatCases = map[string]string{
	`"key":null,"payload":""}`:                     `a/1@2 3 null ""`,
	`"key":"\u0000` + "\xff" + `","payload":null}`: `"\x00\xff" null`,
	`"payload": "\"\\\n\u00e9\ud83d\ude00" }`:      `null "\"\\\né😀"`,
	`"headers":["h","1","h",null],"payload":"v"}`:  `"v" "h" "1" "h" null`,
	`"headers":{"h":""},"payload":"v"}`:            `"v" "h" ""`,
	`"payload":"cut`:                               "in line 2, at byte 35: want a string that ends",
	`"payload":"\u12"}`:                            "a valid escape sequence",
	`"payload":"v"}{`:                              "the end of the line",
	`"key":"k"}`:                                   "it lacks",
	`"value_schema_id":1,"payload":{}}`:            "without -s",
}

func TestKcat(t *testing.T) {
	for line, want := range kcatCases {
		got := ""
		if err := merged(t, []byte(kcatPrefix+line+"\r\n"), func(_ *Index, r *Record) { got = shown(r) }); err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", line, got, want)
		}
	}
}

// FuzzScan checks that a file in either format is refused, or can be merged.
func FuzzScan(f *testing.F) {
	f.Add(written(f, randomRecords(1, 5, 1)))
	f.Add([]byte(kcatPrefix + `"payload":""}` + "\n" + `{"topic":"a","partition":0,"ts":1,"payload":null}`))
	f.Fuzz(func(t *testing.T, file []byte) { _ = merged(t, file, ignore) })
}

// FuzzFrame reaches the decoder behind the checksum. Writing what it accepts must give the same bytes.
func FuzzFrame(f *testing.F) {
	_, body, _ := splitFrame(written(f, randomRecords(2, 1, 1))[len(written(f, nil))-trailer:], true)
	f.Add(body)
	f.Fuzz(func(t *testing.T, body []byte) {
		var r Record
		if len(body) > 0 && decodeFrame(body, &r) == nil && !bytes.Contains(written(t, []Record{r}), body) {
			t.Errorf("decoded %s", shown(&r))
		}
	})
}

// FuzzKcat decodes any line, and then a line with those bytes as its payload.
func FuzzKcat(f *testing.F) {
	for line := range kcatCases {
		f.Add([]byte("{" + line))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		var r Record
		_ = decodeKcat(slices.Clone(data), &r)
		escaped := strings.NewReplacer(`"`, `\"`, `\`, `\\`, "\n", `\n`, "\x00", `\u0000`).Replace(string(data))
		err := decodeKcat([]byte(`{"topic":"a","partition":0,"payload":"`+escaped+`"}`), &r)
		if err != nil || !bytes.Equal(r.Value, data) {
			t.Errorf("decoded %q, %v", r.Value, err)
		}
	})
}

func TestVersion1IsReadable(t *testing.T) {
	file := written(t, randomRecords(1, 3, 1))
	file = slices.Concat([]byte("LSCAP01\n"), file[len(magic):len(file)-trailer], file[len(file)-frameHeader-9:])
	n := 0
	if err := merged(t, file, func(*Index, *Record) { n++ }); err != nil || n != 3 {
		t.Errorf("%d records, %v", n, err)
	}
}

func TestCanBeIntegers(t *testing.T) {
	const long, window, id = "\x00\x00\x00\x00\x01\x82\x80\x01", "\x00\x00\x01\x8b\xcf\xe5\x68\x01", "\x00\x00\x00\x00\x01"
	for data, want := range map[string]bool{
		long: true, long + window: true, long + window + window: true, "\x00\x00\x00\x07" + window: true,
		long[:7]: false, long + "\x00": false, "test-key": false, id + "\x0cuser-1": false, id + "\x00\x0a\x04user": false,
		long + "\x00\x01\x02\x03": true, id + "\x08user\x00\x00": false,
	} {
		if got := CanBeIntegers([]byte(data), nil); got != want || CanBeIntegers([]byte(data), []byte(id)) {
			t.Errorf("%q: got %v", data, got)
		}
	}
}

func TestRoundIntegersDoNotLookEncoded(t *testing.T) {
	const day = 86_400_000
	var days, avro Endings
	for i := range int64(30) {
		days.Add(binary.BigEndian.AppendUint64(nil, uint64((20_000+i)*day)))
		avro.Add(binary.AppendVarint([]byte{0, 0, 0, 0, 1}, (10+i)*1024))
	}
	if !days.AreIntegers() || !avro.LookEncoded() {
		t.Errorf("got %+v and %+v", days, avro)
	}
}

func TestUnresolvedIDsOfRelease09KeepTheirPart(t *testing.T) {
	for text, p := range map[string]Part{
		"the registry lacks or denies the schema IDs of 1 of 2 keys":             Key,
		"the registry's value schema 7 does not decode the records with that ID": Value,
	} {
		var want [Parts]PartMetadata
		want[p].Unresolved = text
		if got, err := decodeMetadata([]byte(`{"a":{"registry":true,"unresolved":"` + text + `"}}`)); err != nil || got["a"].Parts != want {
			t.Errorf("got %+v, %v", got, err)
		}
	}
}

func TestMetadataHasABudget(t *testing.T) {
	if _, err := decodeMetadata([]byte(`{"a":{"schemas":[` + strings.Repeat("{},", maxMetadataTokens) + "{}]}}")); err != errLargeMetadata {
		t.Errorf("got %v", err)
	}
}

// FuzzMetadata checks that accepted schemas can be named, parsed or refused, and translated.
func FuzzMetadata(f *testing.F) {
	const refers = `"schema":"\"int\"","references":[{"name":"r","subject":"r","version":1}]`
	for _, references := range []string{"", `{"subject":"r","version":1,` + refers + "}", `{"subject":"r","version":1,"schema":"\"int\""}`} {
		f.Add([]byte(`{"a":{"schemas":[{"part":1,"id":"AAAAAAc=","definition":{` + refers + `},"references":[` + references + "]}]}}"))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		topics, _ := decodeMetadata(text)
		for _, s := range topics["a"].Schemas {
			_, _ = s.Parse()
			ids := map[string][]byte{string(s.ID): []byte("new")}
			r := Record{Key: append(slices.Clone(s.ID), '!'), Value: s.ID, Headers: []Header{{[]byte("__value_schema_id"), s.ID}}}
			(&Translator{IDs: [Parts]map[string][]byte{ids, ids}}).Apply(&r)
			if name := s.String(); string(r.Key) != "new!" || !bytes.Equal(r.Value, s.ID) || string(r.Headers[0].Value) != "new" {
				t.Errorf("%s: got %s", name, shown(&r))
			}
		}
	})
}
