package wire

import (
	"testing"
	"unsafe"

	"github.com/streambus/streambus/tools/testenv"
)

func TestMeasureAgreesWithAppend(t *testing.T) {
	rng := testenv.Rand(t)
	forEach(func(s side, k Key, version int16) {
		for range 10 {
			m := randomOurs(rng, s, k, version)
			if got, want := Measure(m, version).Encoded, len(Append(nil, m, version)); got != want {
				t.Fatalf("%s: measured %d bytes, encoded %d", label(s, k, version), got, want)
			}
		}
	})
	large := &DeleteGroupsResponse{Results: make([]DeleteGroupsResponseResult, 100_000)}
	want := Footprint{Encoded: len(Append(nil, large, 3)), Arrays: 100_000 * int(unsafe.Sizeof(large.Results[0]))}
	if got := Measure(large, 3); got != want {
		t.Errorf("%+v, want %+v", got, want)
	}
}
