package inputfile

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"
)

func joined(list [][]byte, err error) string {
	if err != nil {
		return "error: " + err.Error()
	}
	return string(bytes.Join(list, []byte(" ")))
}

func TestTableIsFoundHoweverItWasSaved(t *testing.T) {
	const want = `{"id":1,"name":"Doe, J","zip":"01234"} {"id":2,"name":"a|b","zip":""}`
	for what, text := range map[string]string{
		"plain":                "id,name,zip\n1,\"Doe, J\",01234\n2,a|b,\n",
		"Windows, empty rows":  "id,name,zip\r\n,,\r\n1,\"Doe, J\",01234\r\n\r\n2,a|b,\r\n\r\n",
		"semicolons":           "id;name;zip\n1;Doe, J;01234\n2;a|b;\n",
		"tabs":                 "id\tname\tzip\n1\tDoe, J\t01234\n2\ta|b\t",
		"spaces after commas":  "id, name , zip\n1, \"Doe, J\", 01234\n2, a|b,\n",
		"trailing delimiters":  "id,name,zip,\n1,\"Doe, J\",01234,\n2,a|b,,\n",
		"titles":               "Customers\nExported, 2026\n\nid,name,zip\n1,\"Doe, J\",01234\n2,a|b,\n",
		"padded titles":        "Customers,,\nExported,today,\n,,\nid,name,zip\n1,\"Doe, J\",01234\n2,a|b,\n",
		"titles with commas":   "Customers, all\nMarch, 2026\nid;name;zip\n1;Doe, J;01234\n2;a|b;\n",
		"a separator and more": "sep=;\nCustomers\nid;name;zip\n1;Doe, J;01234\n2;a|b;\n",
		"short rows":           "Customers\nid,name,zip\n1,\"Doe, J\",01234\n2,a|b\n",
	} {
		table := NewTable([]byte(text), FindHeader)
		if got := joined(table.Objects(nil, 1<<20)); got != want {
			t.Errorf("%s: %s", what, got)
		}
		if rows, err := table.Rows(); err != nil || len(rows) != 3 || !bytes.HasPrefix(rows[0], []byte("id")) {
			t.Errorf("%s: the rows are %q, %v", what, rows, err)
		}
	}
}

func TestDataIsNotTakenForTitles(t *testing.T) {
	for _, text := range []string{"name\nAnn\nDoe, J\nBob\nEve\n", "id,name\n1,a,x\n2,b,y\n", "id,note\na,\nb,\nc,x\n", "id\n",
		"body\n{\"a\":1,\"b\":2}\n{\"a\":3,\"b\":4}\n{\"a\":5,\"b\":6}\n", "body\n[a,b]\n[c,d]\n[e,f]\n"} {
		if notes := NewTable([]byte(text), FindHeader).Notes; notes != nil {
			t.Errorf("%q: %s", text, notes)
		}
	}
}

func TestObjects(t *testing.T) {
	for _, c := range []struct {
		text   string
		chosen map[string]string
		want   string
	}{
		{"n,b,s\n-1.5,TRUE,1\n,,\"<\"\"\n\"\n", nil, `{"n":-1.5,"b":true,"s":"1"} {"n":null,"b":null,"s":"<\"\n"}`},
		{"a\tb\n1\t\"Big\" Joe\n2\t5\"\n", nil, `{"a":1,"b":"\"Big\" Joe"} {"a":2,"b":"5\""}`},
		{"a,b\r\n\"x\" ,\"y\r\nz\"\r\n\"\",w\r\n", nil, `{"a":"x","b":"y\nz"} {"a":"","b":"w"}`},
		{"Population\n\nland,2019,2020\nfr,1,2\n", nil, `{"land":"fr","2019":1,"2020":2}`},
		{"a,b\n\"x\ny\",1\nz,n/a\n", map[string]string{"b": "number"}, `error: line 4 has "n/a"`},
		{",a\n0,x\n", nil, `{"column1":0,"a":"x"}`},
		{"a;b\n1;2,5\n", nil, `{"a":1,"b":"2,5"}`},
		{"a,b,c\n1,2,3\n", map[string]string{"a": "omit", "c": "string"}, `{"b":2,"c":"3"}`},
		{"b;\n569,07;\n1.234;\n-1.234,5;\n 7 ;\n1,5E+3;\n", map[string]string{"b": "number"},
			`{"b":569.07} {"b":1234} {"b":-1234.5} {"b":7} {"b":1.5E+3}`},
		{"a;b\n1,5;1.234\n;2\n", map[string]string{"a": "number", "b": "number"}, `{"a":1.5,"b":1.234} {"a":null,"b":2}`},
		{"a;b\n1;2,5\n2;3.5\n", map[string]string{"b": "number"}, `error: line 3 has "3.5" in column "b", whose other numbers`},
		{"Title\na\tb\n1\t2,5\n", map[string]string{"b": "number"}, `error: line 3 has "2,5" in column "b", which is not a number`},
		{"a,b\n1,2\n", map[string]string{"c": "bool"}, `error: has no column "c": its header is ["a" "b"]`},
		{"a,a\n1,2\n", nil, `error: has two columns named "a"`},
		{"a,b\n1,2\n3,4\n5,Doe, J\n", nil, "error: line 4 has 3 cells"},
		{"Title\na,b\n1,2\n3,\"x\n4,5\n", nil, "error: has a quote in the row at line 4 that is never closed"},
		{"a,b\n" + strings.Repeat("1,2\n", 10), nil, "error: is larger than"},
	} {
		got := joined(NewTable([]byte(c.text), FindHeader).Objects(c.chosen, 100))
		if got != c.want && !(strings.HasPrefix(c.want, "error") && strings.HasPrefix(got, c.want)) {
			t.Errorf("%q: %s, want %s", c.text, got, c.want)
		}
	}
}

func TestNumbersSentAsStringsAreNoted(t *testing.T) {
	for cells, want := range map[string]string{
		"1\nn/a": `"n/a" in line 3`, "2,5\n3,5": `"2,5" in line 2`, "7\n1,200.25": `"1,200.25" in line 3`,
		"1\n2.5": "", "01234\n80331": "", "a\nb": "",
	} {
		for _, chosen := range []map[string]string{nil, {"n": "string"}} {
			table := NewTable([]byte("n;\n"+strings.ReplaceAll(cells, "\n", ";\n")+";"), 0)
			_, err := table.Objects(chosen, 100)
			noted := want != "" && chosen == nil
			if notes := strings.Join(table.Notes, ""); err != nil || (notes != "") != noted || noted && !strings.Contains(notes, want) {
				t.Errorf("%q with %v: %v, %s", cells, chosen, err, notes)
			}
		}
	}
}

func FuzzTable(f *testing.F) {
	f.Add([]byte("Title,,\nid,name,ok\n1,\"a\n\"\"b\",true\n"))
	f.Add([]byte("sep=;\na;b\n1e5;-0\n"))
	f.Fuzz(func(t *testing.T, text []byte) {
		table := NewTable(text, FindHeader)
		objects, _ := table.Objects(nil, 1<<20)
		for _, o := range objects {
			if !json.Valid(o) {
				t.Errorf("%q yields the invalid object %s", text, o)
			}
		}
	})
}

func TestTotalRow(t *testing.T) {
	for _, c := range []struct{ text, want, note string }{
		{"Sales\n\nsku,n\na,0.1\nb,0.2\n\nTotal,0.3\n", `{"sku":"a","n":0.1} {"sku":"b","n":0.2}`, "line 7 is skipped"},
		{"id;n\r\n1;x\r\n2;y\r\nSumme:;\r\n", `{"id":1,"n":"x"} {"id":2,"n":"y"}`, "line 4 is skipped"},
		{"id;n\na;1.000,5\nb;2,5\nSumme;1.003,0\n", `{"id":"a","n":"1.000,5"} {"id":"b","n":"2,5"}`, "line 4 is skipped"},
		{"id;n\na;1.234\nb;2,5\nSumme;1.236,5\n", `{"id":"a","n":"1.234"} {"id":"b","n":"2,5"}`, "line 4 is skipped"},
		{"brand,n\nShell,1\nTotal,5\n", `{"brand":"Shell","n":1} {"brand":"Total","n":5}`, `line 3 starts with "Total" but is sent`},
		{"sku,n\na,1\nb,1\n", `{"sku":"a","n":1} {"sku":"b","n":1}`, ""},
	} {
		table := NewTable([]byte(c.text), FindHeader)
		table.DropTotal()
		got, notes := joined(table.Objects(nil, 1000)), strings.Join(table.Notes, "; ")
		if got != c.want || !strings.Contains(notes, c.note) || (c.note == "" && notes != "") {
			t.Errorf("%q: %s with the notes %q, want %s and %q", c.text, got, notes, c.want, c.note)
		}
	}
}
