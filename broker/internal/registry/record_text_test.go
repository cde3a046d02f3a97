package registry

import (
	"encoding/json"
	"reflect"
	"testing"
)

// The shortcut never changes the result.
func FuzzUnmarshalSchema(f *testing.F) {
	for _, text := range []string{``, `\"int\"`, `a\n\\`, `\t\u00e9\/`, `é`, "\xff", "\n", `\`, `a","schema":"b`, `a","SCHEMA":"b`} {
		for _, head := range []string{`{"id":1`, `{"id":1,"metadata":{"a":1`, `{"subject":"a`, `{"Schema":"x"`, `[1`} {
			f.Add([]byte(head + `,"schema":"` + text + `","deleted":false}`))
			f.Add([]byte(head + `,"schema":"` + text + `","deleted":true},"schema":"outer"}`))
		}
	}
	f.Fuzz(func(t *testing.T, value []byte) {
		var want storedSchema
		wantErr := json.Unmarshal(value, &want)
		if got, err := unmarshalSchema(value); (err == nil) != (wantErr == nil) || err == nil && !reflect.DeepEqual(got, want) {
			t.Errorf("%q: got %+v, %v; want %+v, %v", value, got, err, want, wantErr)
		}
	})
}
