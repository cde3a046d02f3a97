package proto

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"io/fs"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/descriptorpb"
)

func parseFile(t testing.TB, text string, imports map[string]*File) *File {
	t.Helper()
	f, err := ParseFile(text, imports)
	if err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	return f
}

// A .proto file, protoc's descriptor of it, and the forms that a registry returns are one schema, with one set of indexes.
func TestTextEqualsDescriptor(t *testing.T) {
	var set descriptorpb.FileDescriptorSet
	if err := proto.Unmarshal(read(t, "shop.desc"), &set); err != nil {
		t.Fatal(err)
	}
	imports := map[string]*File{}
	var forms []*File
	for _, d := range set.File {
		if IsBuiltin(d.GetName()) {
			continue
		}
		text := parseFile(t, string(read(t, d.GetName())), imports)
		descriptor := parseFile(t, base64.StdEncoding.EncodeToString(marshal(d)), imports)
		forms = []*File{text, descriptor, parseFile(t, descriptor.Text(), imports), parseFile(t, text.Serialized(), imports)}
		for i, f := range forms {
			if !bytes.Equal(f.Canonical(), text.Canonical()) {
				t.Errorf("form %d of %s differs:\n%s", i, d.GetName(), f.Text())
			}
		}
		imports[d.GetName()] = text
	}
	var cases []struct{ Message, Hex string }
	if err := json.Unmarshal(read(t, "cases.json"), &cases); err != nil {
		t.Fatal(err)
	}
	for _, f := range forms { // of shop.proto, whose first nested message is the entry of a map
		if _, indexes, err := f.Message("Order.Line.Note"); err != nil || !slices.Equal(indexes, []int{0, 1, 0}) {
			t.Errorf("indexes %v, %v", indexes, err)
		}
		for want, indexes := range map[string][]int{"shop.Order.Address": {0, 2}, "shop.Order.Line": {0, 0}, "shop.Refund": {1}} {
			if m, err := f.MessageAt(indexes); err != nil || m.Name() != want {
				t.Errorf("%v: got %v, %v, want %s", indexes, m, err, want)
			}
		}
		for _, c := range cases {
			m, err := Parse(f.DescriptorSet("shop.proto"), c.Message)
			if err != nil {
				t.Fatal(err)
			}
			body, _ := hex.DecodeString(c.Hex)
			document, err := m.Decode(nil, body)
			if again, _ := m.Append(nil, document); err != nil || !bytes.Equal(again, body) {
				t.Errorf("%s decodes to %s, %v, which encodes to %x", c.Hex, document, err, again)
			}
		}
	}
	// A client that counts the messages of the printed text gets the indexes of the descriptor.
	if got, _ := IndexesInText(forms[1].Text(), "shop.Order.Address"); !slices.Equal(got, []int{0, 2}) {
		t.Errorf("indexes %v in\n%s", got, forms[1].Text())
	}
}

// Each text is what its own descriptor prints as.
func TestPrint(t *testing.T) {
	for _, text := range []string{`syntax = "proto3";
package a.b;

import "confluent/meta.proto";
import public "google/type/money.proto";

option java_package = "é\012\"";

message M {
  option deprecated = true;
  optional string s = 1 [json_name = "t", (confluent.field_meta) = {params: {key: "k", value: "v"}, tags: "x", tags: "y"}];
  oneof o {
    N n = 2;
    google.type.Money money = 3;
  }
  message Inner {
  }
  map<string, N> by_name = 4;
  reserved 5;
  reserved 7 to 9;
  reserved "old";
}

enum N {
  option allow_alias = true;
  A = 0;
  B = 0 [deprecated = true];
  reserved -3 to -1;
}

service S {
  rpc Get(M) returns (stream M) {
  }
}
`, `syntax = "proto2";

message M {
  required bytes b = 1 [default = "\000\"\377"];
  optional double d = 2 [default = -inf];
  message Before {
  }
  repeated group G = 3 {
    optional string s = 1 [default = "\\"];
  }
  extensions 100 to 536870911;
}

extend M {
  optional int32 x = 100;
}
`, `edition = "2023";

option features = {field_presence: IMPLICIT};

message M {
  M m = 1 [features = {message_encoding: DELIMITED}];
  repeated int32 n = 2;
  reserved old;
}
`, `syntax = "proto3";
package p;

message A {
}

message B {
  .p.A outer = 1;
  message A {
  }
}
`} {
		if got := parseFile(t, parseFile(t, text, nil).Serialized(), nil).Text(); got != text {
			t.Errorf("got\n%s\nwant\n%s", got, text)
		}
	}
}

func TestBuiltins(t *testing.T) {
	var text strings.Builder
	err := fs.WalkDir(builtinText, "builtin", func(path string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() {
			text.WriteString(`import "` + strings.TrimPrefix(path, "builtin/") + `";`)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	parseFile(t, text.String()+`message M { optional confluent.type.Decimal d = 1; optional google.type.PostalAddress a = 2; }`, nil)
	if IsBuiltin("google/type") || IsBuiltin("../file.go") {
		t.Error("a path that is no import is built in")
	}
}
