package schema

import (
	"errors"
	"testing"
)

func TestHeader(t *testing.T) {
	for want, indexes := range map[string][]int{"\x00": {0}, "\x02\x02": {1}, "\x04\x00\x00": {0, 0}, "\x04\x80\x01\x04": {64, 2}} {
		if got := AppendIndexes(AppendHeader([]byte("x"), 258), indexes); string(got) != "x\x00\x00\x00\x01\x02"+want {
			t.Errorf("%v: got %x, want the suffix %x", indexes, got, want)
		}
	}
}

func TestFrames(t *testing.T) {
	const guid = "0123456789abcdef"
	s := mustParse(t, Protobuf, `syntax = "proto3"; package p; message A { int32 a = 1; } message B { int32 b = 1; }`)
	for _, c := range []struct{ data, header, id, name, want string }{
		{"\x00\x00\x00\x01\x02\x00\x08\x01", "", "258", "p.A", `{"a":1}`},
		{"\x00\x00\x00\x01\x02\x02\x02\x08\x01", "", "258", "p.B", `{"b":1}`},
		{"\x01" + guid + "\x00", "", "30313233-3435-3637-3839-616263646566", "p.A", `{"a":0}`},
		{"\x08\x01", "\x01" + guid + "\x02\x02", "30313233-3435-3637-3839-616263646566", "p.B", `{"b":1}`},
		{"\x08\x01", "\x00\x00\x00\x00\x07", "7", "p.A", `{"a":1}`},
	} {
		var header []byte
		if c.header != "" {
			header = []byte(c.header)
		}
		f, err := ReadFrame([]byte(c.data), header)
		name, _ := s.RecordName(f)
		got, _ := s.Decode(nil, f)
		if err != nil || f.String() != c.id || name != c.name || string(got) != c.want {
			t.Errorf("%q: got %v, %s, %s, %v", c, f, name, got, err)
		}
		if g, err := ParseGUID(c.id); f.ByGUID != (err == nil) || g != f.GUID {
			t.Errorf("ParseGUID(%s) = %v, %v", c.id, g, err)
		}
	}
	for _, data := range []string{"", "\x00\x00\x00\x01", "\x01" + guid[1:], `{"a": 1}`} {
		if _, err := ReadFrame([]byte(data), nil); !errors.Is(err, ErrNoFrame) {
			t.Errorf("%q: %v", data, err)
		}
	}
	for _, indexes := range []string{"\x02\x04", "\x04\x00\x00", "\x01", "\x02", "\x02\x01", "\xfe\xff\xff\x0f"} {
		if got, err := s.Decode([]byte("x"), frame(indexes)); err == nil || string(got) != "x" {
			t.Errorf("indexes %q: got %s, %v", indexes, got, err)
		}
	}
}
