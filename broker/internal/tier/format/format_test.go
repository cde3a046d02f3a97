package format

import (
	"bytes"
	"crypto/md5"
	"errors"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/engine/batch"
)

var (
	stamp     = Stamp{7, 42, 0xabc}
	partition = Partition{"orders-eu", [16]byte{0: 1, 15: 0xff}, 3}
)

func batchAt(offset batch.Offset, size int, ms int64) batch.Batch {
	var w batch.Builder
	w.Add(time.UnixMilli(ms), nil, make([]byte, size))
	b := w.Batch()
	b.Stamp(offset, 7)
	return b
}

func TestNamesArePinnedAndParse(t *testing.T) {
	const dir = "topics/orders-eu-010000000000000000000000000000ff/3/"
	o := Object{Base: 1000, Stamp: stamp}
	for name, want := range map[string]string{
		partition.Log(o):          dir + "00000000000000001000.7-42-0000000000000abc.log",
		partition.Chunks(o):       dir + "00000000000000001000.7-42-0000000000000abc.chunks",
		partition.Manifest(stamp): dir + "7-42-0000000000000abc.manifest",
		partition.Page(stamp):     dir + "7-42-0000000000000abc.page",
	} {
		if n, ok := ParseName(name); name != want || !ok || n.Partition != partition || n.Stamp != stamp {
			t.Errorf("%s, want %s; parsed as %+v, %t", name, want, n, ok)
		}
		for _, other := range []string{name + ".bak", "x" + name, strings.Replace(name, "/3/", "/03/", 1), strings.ToUpper(name)} {
			if _, ok := ParseName(other); ok {
				t.Errorf("%s was accepted", other)
			}
		}
	}
	long := Partition{Topic: strings.Repeat("t", 249)}
	if _, ok := ParseName(long.Page(stamp)); !ok || len(long.TopicDir()) > 255 {
		t.Errorf("the longest topic name gives %s", long.Page(stamp))
	}
	id := BackupID{12, 0xf, 1500}
	const want = "backups/0000000000000000012-000000000000000f-19700101T000001.500Z.meta"
	if got, ok := ParseBackupName(id.Name()); id.Name() != want || !ok || got != id {
		t.Errorf("%s parsed as %v, %t", id.Name(), got, ok)
	}
}

func TestTableDescribesTheBatches(t *testing.T) {
	w := NewBuilder(5)
	var data []byte
	for i, size := range []int{400 << 10, 400 << 10, 400 << 10, 2 << 20, 10} {
		b := batchAt(batch.Offset(10+10*i), size, int64(100-i))
		w.Add(b)
		data = append(data, b...)
	}
	aborted := []Aborted{{9, 2, 70}}
	o, encoded, sum := w.Finish(stamp, aborted)
	table, err := DecodeTable(o, encoded)
	if err != nil || sum != md5.Sum(data) || o.End != 51 || o.MaxTimestamp != 100 || !reflect.DeepEqual(table.Aborted, aborted) {
		t.Fatalf("%+v, %+v, %v", o, table, err)
	}
	for offset, want := range map[batch.Offset]int{5: 0, 20: 0, 21: 1, 30: 1, 40: 2, 50: 3} {
		if got := table.Find(offset); got != want {
			t.Errorf("offset %d is in chunk %d, want %d", offset, got, want)
		}
	}
	for _, c := range table.Chunks {
		b := data[c.Position:][:c.Size]
		if err := c.Verify(b); err != nil || c.MaxTimestamp != batch.Batch(b).MaxTimestamp() {
			t.Errorf("%+v: %v", c, err)
		}
		b[12]++
		if c.Verify(b) == nil {
			t.Error("a changed leader epoch passed")
		}
	}
	if w.Fits(batchAt(5+1<<31, 1, 0)) || !w.Fits(batchAt(60, 1, 0)) {
		t.Error("Fits does not bound the offsets")
	}
}

func TestSmallObjectHasNoTable(t *testing.T) {
	w, b := NewBuilder(0), batchAt(0, 10, 1)
	w.Add(b)
	o, encoded, _ := w.Finish(stamp, nil)
	if table, err := DecodeTable(o, nil); encoded != nil || err != nil || table.Chunks[0].Verify(b) != nil {
		t.Errorf("%+v, %v", table, err)
	}
}

func manifestOf(objects int) *Manifest {
	m := &Manifest{Stamp: stamp, Epochs: []EpochStart{{1, 0}, {7, 5}}}
	for i := range batch.Offset(objects) {
		m.Objects = append(m.Objects, Object{Base: 10 * i, End: 10*i + 10, Stamp: stamp, Size: 100, MaxTimestamp: int64(i), CRC: 1})
	}
	return m
}

func TestManifestIsPinned(t *testing.T) {
	const body = `"body":{"stamp":"7-42-0000000000000abc","objects":[{"base":0,"end":10,"stamp":"7-42-0000000000000abc",` +
		`"size":100,"max_timestamp":0,"crc32c":1}],"epochs":[{"epoch":1,"start":0},{"epoch":7,"start":5}]}}` + "\n"
	b := manifestOf(1).Encode()
	if !bytes.HasSuffix(b, []byte(body)) {
		t.Errorf("encoded as %s", b)
	}
	if _, err := DecodeManifest(Stamp{7, 42, 1}, b); !errors.Is(err, ErrCorrupt) {
		t.Errorf("under another name: %v", err)
	}
	if _, err := DecodeManifest(stamp, bytes.Replace(b, []byte(`"version":1`), []byte(`"version":2`), 1)); !errors.Is(err, ErrVersion) {
		t.Errorf("a later version: %v", err)
	}
}

func TestSpill(t *testing.T) {
	m := manifestOf(MaxManifestObjects + 1)
	all := m.Objects
	encoded := m.Spill(stamp)
	back, err := DecodeManifest(stamp, m.Encode())
	if err != nil {
		t.Fatal(err)
	}
	page, err := DecodePage(back.Pages[0], encoded)
	if err != nil || !reflect.DeepEqual(append(page.Objects, back.Objects...), all) || back.Pages[0].Size != 100*PageObjects {
		t.Errorf("%+v, %v", back.Pages, err)
	}
}

// decoders returns a valid encoding for each decoder.
func decoders() map[string]struct {
	valid  []byte
	decode func([]byte) error
} {
	w := NewBuilder(0)
	w.Add(batchAt(0, 10, 1))
	o, table, _ := w.Finish(stamp, []Aborted{{1, 0, 5}})
	objects := manifestOf(2).Objects
	page := seal(Page{objects})
	return map[string]struct {
		valid  []byte
		decode func([]byte) error
	}{
		"backup": {Backup{IntervalMs: 1, Defaults: map[string]string{"k": "\n"}, State: []byte("a\nb")}.Encode(BackupID{}),
			func(b []byte) error { _, err := DecodeBackup(BackupID{}, b); return err }},
		"cluster": {Cluster{"id"}.Encode(), func(b []byte) error { _, err := DecodeCluster(b); return err }},
		"known": {EncodeKnown([]Known{{Times: TimeBound{1, 2}, Suspects: []string{"a"}}}),
			func(b []byte) error { _, err := DecodeKnown(b); return err }},
		"table":    {table, func(b []byte) error { _, err := DecodeTable(o, b); return err }},
		"manifest": {manifestOf(2).Encode(), func(b []byte) error { _, err := DecodeManifest(stamp, b); return err }},
		"page":     {page, func(b []byte) error { _, err := DecodePage(summarize(objects, stamp, page), b); return err }},
	}
}

func TestEveryFlippedBitAndTruncationIsDetected(t *testing.T) {
	for name, d := range decoders() {
		if err := d.decode(d.valid); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		for i := range 8 * len(d.valid) {
			b := bytes.Clone(d.valid)
			b[i/8] ^= 1 << (i % 8)
			if d.decode(b) == nil || d.decode(d.valid[:i/8]) == nil {
				t.Fatalf("%s: a change at byte %d passed", name, i/8)
			}
		}
	}
}

// FuzzDecode gives the input valid checksums, so that it reaches the parsers.
func FuzzDecode(f *testing.F) {
	for _, d := range decoders() {
		f.Add(d.valid)
		if _, body, ok := bytes.Cut(d.valid, []byte(`"body":`)); ok {
			f.Add(body[:len(body)-2])
		}
	}
	f.Add([]byte(partition.Log(Object{Stamp: stamp})))
	f.Fuzz(func(t *testing.T, b []byte) {
		ParseName(string(b))
		ParseBackupName(string(b))
		o := Object{End: 100, Size: 78, TableSize: int64(len(b)), CRC: checksum(b)}
		if table, err := DecodeTable(o, b); err == nil && len(b) > 0 && !bytes.Equal(table.encode(), b) {
			t.Error("the table does not round-trip")
		}
		sealed := envelope{Version, checksum(b), b}.encode()
		DecodeCluster(sealed)
		DecodeKnown(sealed)
		DecodeBackup(BackupID{}, sealed)
		DecodePage(PageRef{0, 20, stamp, 200, 1, checksum(sealed), false, 0}, sealed)
		if m, err := DecodeManifest(stamp, sealed); err == nil {
			if _, err := DecodeManifest(stamp, m.Encode()); err != nil {
				t.Error(err)
			}
		}
	})
}
