package flow

import (
	"bytes"
	"cmp"
	"encoding/json"
	"os"
	"reflect"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

func TestInputLines(t *testing.T) {
	t.Parallel()
	log, err := NewInputLog()
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	var want []any
	for _, c := range []struct {
		value []byte
		json  any
	}{
		{nil, nil}, {[]byte{}, ""}, {[]byte("12"), "12"}, {[]byte("{"), "{"}, {[]byte("[\ntrue]"), []any{true}},
		{[]byte{0, 0, 0, 1}, map[string]any{"base64": "AAAAAQ=="}}, {[]byte{0, 0, 0, 0, 1, 2}, map[string]any{"decoded": true}},
	} {
		log.Add(&kgo.Record{Value: c.value}, InputAcked)
		want = append(want, c.json)
	}
	files, _, err := log.Export(t.Context(), t.TempDir(), func(string, []byte, []byte) ([]byte, error) { return []byte(`{"decoded":true}`), nil })
	data, readErr := os.ReadFile(files.Acknowledged)
	var got []any
	for text := range bytes.Lines(data) {
		var line inputLine
		err = cmp.Or(err, json.Unmarshal(text, &line))
		got = append(got, line.Value)
	}
	if err != nil || readErr != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("%v, %v:\n%s", err, readErr, data)
	}
	// A hook must never get some of the inputs as if they were all.
	log.Close()
	log.Add(&kgo.Record{}, InputAcked)
	if _, _, err := log.Export(t.Context(), t.TempDir(), nil); err == nil {
		t.Error("a failed write was ignored")
	}
}
