package stamps

import (
	"bytes"
	"testing"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"
)

// record is a stamped record as it goes over the wire.
type record struct {
	stamp              Stamp
	key, value, header []byte
}

func drawRecord(t *rapid.T) record {
	r := record{
		stamp: Stamp{
			RunID: rapid.Uint64().Draw(t, "run"), IntendedNs: rapid.Int64().Draw(t, "intended"),
			Sequence: rapid.Int64Min(0).Draw(t, "sequence"),
			Producer: rapid.Uint32().Draw(t, "producer"), Partition: rapid.Int32Min(0).Draw(t, "partition"),
		},
		value: rapid.SliceOfN(rapid.Byte(), 0, 200).Draw(t, "value"),
	}
	if rapid.Bool().Draw(t, "keyed") {
		r.key = rapid.SliceOfN(rapid.Byte(), 1, 20).Draw(t, "key")
	}
	if len(r.value) < Size || rapid.Bool().Draw(t, "in header") {
		r.header = make([]byte, Size)
	}
	Encode(r.stamp, r.key, r.value, r.header)
	return r
}

func TestStampRoundTrip(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		r := drawRecord(t)
		got, condition := Decode(r.key, r.value, r.header)
		if condition != Intact {
			t.Fatalf("condition %d, want intact", condition)
		}
		if diff := cmp.Diff(r.stamp, got); diff != "" {
			t.Fatal(diff)
		}
	})
}

func TestStampSeesEveryChange(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		r := drawRecord(t)
		part, at := []byte(nil), rapid.IntRange(0, len(r.key)+len(r.value)+len(r.header)-1).Draw(t, "byte")
		for _, part = range [][]byte{r.key, r.value, r.header} {
			if at < len(part) {
				break
			}
			at -= len(part)
		}
		part[at] ^= byte(1 << rapid.IntRange(0, 7).Draw(t, "bit"))
		if _, condition := Decode(r.key, r.value, r.header); condition == Intact {
			t.Fatalf("a flipped bit in byte %d of part %v was not seen", at, part)
		}
	})
}

// The stamp distinguishes a tombstone from an empty value, since compaction treats them differently.
func TestStampTellsNullFromEmpty(t *testing.T) {
	for _, value := range [][]byte{nil, {}} {
		header := make([]byte, Size)
		Encode(Stamp{RunID: 1}, []byte("k"), value, header)
		if _, condition := Decode([]byte("k"), value, header); condition != Intact {
			t.Errorf("%#v: condition %d, want intact", value, condition)
		}
		other := []byte{}
		if value != nil {
			other = nil
		}
		if _, condition := Decode([]byte("k"), other, header); condition != Damaged {
			t.Errorf("%#v read as %#v: condition %d, want damaged", value, other, condition)
		}
	}
}

func TestStampSeesCutAndSwappedParts(t *testing.T) {
	value, other := bytes.Repeat([]byte("v"), 100), bytes.Repeat([]byte("w"), 100)
	Encode(Stamp{RunID: 1, Sequence: 1}, []byte("key-1"), value, nil)
	Encode(Stamp{RunID: 1, Sequence: 2}, []byte("key-2"), other, nil)
	for name, r := range map[string]record{
		"cut value":   {key: []byte("key-1"), value: value[:90]},
		"longer":      {key: []byte("key-1"), value: append(bytes.Clone(value), 0)},
		"key gone":    {value: value},
		"other key":   {key: []byte("key-2"), value: value},
		"other value": {key: []byte("key-2"), value: append(bytes.Clone(other[:Size]), value[Size:]...)},
	} {
		if _, condition := Decode(r.key, r.value, nil); condition != Damaged {
			t.Errorf("%s: condition %d, want damaged", name, condition)
		}
	}
	for name, r := range map[string]record{
		"foreign value":  {value: []byte("hello")},
		"foreign header": {value: []byte("hello"), header: []byte{}},
	} {
		if _, condition := Decode(r.key, r.value, r.header); condition != Unknown {
			t.Errorf("%s: condition %d, want unknown", name, condition)
		}
	}
}

func FuzzDecode(f *testing.F) {
	value := make([]byte, 64)
	Encode(Stamp{RunID: 7, Sequence: 9, Producer: 3}, []byte("k"), value, nil)
	f.Add([]byte("k"), value, []byte(nil), true)
	f.Add([]byte(nil), []byte("x"), value[:Size], false)
	f.Fuzz(func(t *testing.T, key, value, header []byte, inValue bool) {
		if inValue {
			header = nil
		}
		s, condition := Decode(key, value, header)
		if condition != Intact {
			return
		}
		// Whatever decodes as intact is what Encode writes for that stamp; an empty key and none are the same on the
		// wire.
		again, head := bytes.Clone(value), bytes.Clone(header)
		Encode(s, key, again, head)
		if len(key) > 0 && !(bytes.Equal(again, value) && bytes.Equal(head, header)) {
			t.Fatalf("decoded %+v from %x %x, which encodes as %x %x", s, value, header, again, head)
		}
	})
}
