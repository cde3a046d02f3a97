package script

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
)

const titledTable = "\ufeffOrders of March;;\r\n\r\nid;customer;zip\r\n1;c-17;10115\r\n2;c-4;80331\r\n"

func TestColumnsBecomeKeysAndFields(t *testing.T) {
	dir := writeFiles(t, map[string]string{"orders.csv": titledTable, "x.star": `
order = gen.file("orders.csv", json = True, types = {"zip": "string"})
scenario("a",
    produce("a", value = order, key = order["customer"]),
    produce("b", value = gen.file("orders.csv", skip = 2)),
    rate = 5, duration = "5s")
`})
	s, err := Load(t.Context(), Options{Path: filepath.Join(dir, "x.star")})
	if err != nil {
		t.Fatal(err)
	}
	flows := s.Plan.Scenarios[0].Produce
	keys, _ := records(t, &flows[0], 2)
	got := fmt.Sprintf("%s %s %s", flows[0].Value.Pool, flows[1].Value.Pool, keys)
	if want := `[{"id":1,"customer":"c-17","zip":"10115"} {"id":2,"customer":"c-4","zip":"80331"}] [1;c-17;10115 2;c-4;80331] [c-17 c-4]`; got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
	if len(s.Notes) != 1 || s.Notes[0].Pos.Line != 2 || !strings.Contains(s.Notes[0].Message, "orders.csv: the header is taken to be line 3") {
		t.Errorf("the notes are %+v", s.Notes)
	}
}

func TestTableArgumentsThatCannotApply(t *testing.T) {
	for call, want := range map[string]string{
		`gen.file("orders.csv", types = {"id": "string"})`:           "types: needs json = True",
		`gen.file("orders.csv", json = True, types = {"id": "int"})`: `must be one of "string", "number", "bool", "omit"`,
		`gen.file("orders.csv", json = True, header = False)`:        "json = True needs a header",
		`gen.file("orders.csv", json = True, records = "whole")`:     "apply only to the rows of a table",
		`gen.file("dir", json = True)`:                               "apply only to the rows of a table",
		`gen.file("orders.jsonl", json = True)`:                      "apply only to the rows of a table",
		`gen.file("dir/a.txt", skip = 1)`:                            "apply only to the rows of a table",
		`gen.file("latin1.csv", json = True)`:                        "is not UTF-8 in line 2",
	} {
		_, diags := loadFrom(t, map[string]string{"orders.csv": titledTable, "latin1.csv": "name\nM\xfcller\n", "dir/a.txt": "a\nb",
			"orders.jsonl": "{\"id\":1}\n{\"id\":2}\n", "x.star": call})
		if !strings.Contains(diags, want) {
			t.Errorf("%s: no %q in\n%s", call, want, diags)
		}
	}
}
