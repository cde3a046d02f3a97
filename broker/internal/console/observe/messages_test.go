package observe

import (
	"bytes"
	"encoding/json"
	"os"
	"reflect"
	"testing"
	"time"
)

// fill sets every field below v, and reports those without an explicit JSON name.
func fill(t *testing.T, v reflect.Value) {
	switch v.Kind() {
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fill(t, v.Elem())
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		fill(t, v.Index(0))
	case reflect.Map:
		value := reflect.New(v.Type().Elem()).Elem()
		fill(t, value)
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(reflect.ValueOf("key"), value)
	case reflect.Struct:
		if v.Type() == reflect.TypeFor[time.Time]() {
			v.Set(reflect.ValueOf(time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)))
			return
		}
		for f, value := range v.Fields() {
			if tag := f.Tag.Get("json"); tag == "" && f.IsExported() {
				t.Errorf("%v.%s has no explicit JSON name", v.Type(), f.Name)
			} else if tag != "-" && f.IsExported() {
				fill(t, value)
			}
		}
	case reflect.String:
		v.SetString("text")
	case reflect.Bool:
		v.SetBool(true)
	case reflect.Int64:
		v.SetInt(1<<63 - 1)
	default:
		v.Set(reflect.ValueOf(7).Convert(v.Type()))
	}
}

// TestGolden pins the bodies of rpc.CallObserve, one per line. No flag rewrites the file, because it is the released
// format: add new fields to it by hand.
func TestGolden(t *testing.T) {
	var got []byte
	for _, m := range []any{new(Query), new(Report)} {
		fill(t, reflect.ValueOf(m).Elem())
		body, err := json.Marshal(m)
		decoded := reflect.New(reflect.TypeOf(m).Elem()).Interface()
		if err != nil || json.Unmarshal(body, decoded) != nil || !reflect.DeepEqual(decoded, m) {
			t.Errorf("%s does not decode to its source (%v)", body, err)
		}
		got = append(append(got, body...), '\n')
	}
	if want, err := os.ReadFile("testdata/messages.golden"); err != nil || !bytes.Equal(got, want) {
		t.Errorf("testdata/messages.golden differs (%v); got:\n%s", err, got)
	}
}
