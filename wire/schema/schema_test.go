package schema

import "testing"

func TestHeader(t *testing.T) {
	for want, indexes := range map[string][]int{"\x00": {0}, "\x02\x02": {1}, "\x04\x00\x00": {0, 0}, "\x04\x80\x01\x04": {64, 2}} {
		if got := AppendIndexes(AppendHeader([]byte("x"), 258), indexes); string(got) != "x\x00\x00\x00\x01\x02"+want {
			t.Errorf("%v: got %x, want the suffix %x", indexes, got, want)
		}
	}
}
