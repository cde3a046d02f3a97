package proto

import (
	"encoding/hex"
	"encoding/json"
	"os"
	"slices"
	"strings"
	"testing"
)

func read(t testing.TB, name string) []byte {
	t.Helper()
	b, err := os.ReadFile("testdata/" + name)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func parse(t testing.TB, message string) *Message {
	t.Helper()
	m, err := Parse(read(t, "shop.desc"), message)
	if err != nil {
		t.Fatal(err)
	}
	return m
}

// The expected bytes come from protoc; see testdata/generate.py.
func TestMatchesProtoc(t *testing.T) {
	var cases []struct {
		Message, Hex string
		Document     json.RawMessage
	}
	if err := json.Unmarshal(read(t, "cases.json"), &cases); err != nil || len(cases) == 0 {
		t.Fatalf("%d cases, %v", len(cases), err)
	}
	for _, c := range cases {
		got, err := parse(t, c.Message).Append([]byte{0xaa}, c.Document)
		if err != nil || hex.EncodeToString(got) != "aa"+c.Hex {
			t.Errorf("%s: got %x, %v, want aa%s", c.Document, got, err, c.Hex)
		}
	}
}

func TestErrors(t *testing.T) {
	for message, document := range map[string]string{"shop.Order": `{"nope": 1}`, "shop.Refund": `{"order": -1}`,
		"common.Money.Currency": `{}`} {
		if got, err := parse(t, message).Append([]byte("x"), []byte(document)); err == nil || string(got) != "x" {
			t.Errorf("%s: got %q, %v", document, got, err)
		}
	}
	for _, c := range [][3]string{{"shop.desc", "shop.No", "has no message"},
		{"shop.desc", "shop.State", "not a message"}, {"shop.proto", "shop.Order", "not a descriptor set"}} {
		if _, err := Parse(read(t, c[0]), c[1]); err == nil || !strings.Contains(err.Error(), c[2]) {
			t.Errorf("%v: %v", c, err)
		}
	}
}

// The descriptor and the text agree, although only the descriptor has messages for maps and groups.
func TestIndexes(t *testing.T) {
	for message, want := range map[string][]int{
		"shop.Order": {0}, "shop.Refund": {1}, "shop.Order.Line": {0, 0}, "shop.Order.Line.Note": {0, 0, 0},
		"shop.Order.Address": {0, 1}, "common.Money.Currency": {0, 0},
	} {
		if got := parse(t, message).Indexes(); !slices.Equal(got, want) {
			t.Errorf("%s in the descriptor: got %v, want %v", message, got, want)
		}
		file, _, _ := strings.Cut(message, ".")
		if got, _ := IndexesInText(string(read(t, file+".proto")), message); !slices.Equal(got, want) {
			t.Errorf("%s in the text: got %v, want %v", message, got, want)
		}
	}
	for _, c := range []struct {
		text, message string
		want          []int
		isText        bool
	}{
		{"message A { message CountsEntry { option map_entry = true; } message B {} }", "A.B", []int{0, 1}, true},
		{"message A { message B {} } message B {} package p;", "p.B", []int{1}, true},
		{"message VeryLongName { message B {} } message B {}", "B", []int{1}, true},
		{"package other; message A {}", "p.A", nil, true},
		{"CgpzaG9wLnByb3Rv", "shop.Order", nil, false},
	} {
		if got, isText := IndexesInText(c.text, c.message); !slices.Equal(got, c.want) || isText != c.isText {
			t.Errorf("%+v: got %v, %v", c, got, isText)
		}
	}
}

func FuzzMessage(f *testing.F) {
	f.Add(read(f, "shop.desc"), []byte(`{"id": 1}`), string(read(f, "shop.proto")))
	f.Fuzz(func(_ *testing.T, set, document []byte, text string) {
		IndexesInText(text, "shop.Order.Line")
		if m, err := Parse(set, "shop.Order"); err == nil {
			m.Indexes()
			_, _ = m.Append(nil, document)
		}
	})
}
