package script

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/streambus/streambus/loadscript/internal/records/gen"
)

// withProducts evaluates a flow that can use a table of 100 products, in which row n has the SKU n and the price 10n.
func withProducts(t *testing.T, setup, args string) (*Script, error) {
	t.Helper()
	table := "sku,price\n"
	for n := range 100 {
		table += fmt.Sprintf("%d,%d\n", n, 10*n)
	}
	files := map[string]string{"products.csv": table,
		"p.avsc": `{"type": "record", "name": "P", "fields": [{"name": "sku", "type": "int"}, {"name": "price", "type": "int"}]}`}
	return evaluate(t, files, `products = gen.file("products.csv", json = True)`+"\n"+setup, args)
}

type product struct {
	SKU, Price int
	Items      []product
}

// products decodes the values of sampled records, and requires that each SKU has its price.
func products(t *testing.T, lines []string) (list []product) {
	t.Helper()
	var check func(p product)
	check = func(p product) {
		if p.Price != 10*p.SKU {
			t.Fatalf("the columns of %+v are from different rows", p)
		}
		for _, item := range p.Items {
			check(item)
		}
	}
	for _, line := range lines {
		var p product
		if err := json.Unmarshal([]byte(strings.Split(line, "|")[1]), &p); err != nil {
			t.Fatalf("%s: %v", line, err)
		}
		check(p)
		list = append(list, p)
	}
	return list
}

func TestRowsAreChosenAsKeysAre(t *testing.T) {
	// Of 2,000 records, the most popular row has a share between least and most.
	for _, c := range []struct {
		setup, value      string
		rows, least, most int
	}{
		{"", `products[keys.uniform(100)]`, 100, 21, 45},
		{"", `products[keys.sequential()]`, 100, 20, 20},
		{"", `dict(products[keys.zipf(20)], n = 1)`, 20, 480, 620},
		{"", `products[keys.hot(50, hot = "2%", share = "80%")]`, 50, 1530, 1670},
		{"", `products[gen.int(98, 99)]`, 2, 1000, 1080},
		{"", `gen.avro("p.avsc", products[keys.zipf(20)])`, 20, 480, 620},
		{`k = keys.uniform(100, format = "decimal")`, `{"sku": products[k]["sku"], "price": products[k]["price"]}`, 100, 21, 45},
		{`k = gen.shared(keys.uniform(100, format = "decimal"))`, `{"sku": k, "price": products[k]["price"]}`, 100, 21, 45},
	} {
		s, err := withProducts(t, c.setup, "value = "+c.value)
		counts := map[int]int{}
		for _, p := range products(t, sampled(t, s, err, 2000)) {
			counts[p.SKU]++
		}
		if top := slices.Max(slices.Collect(maps.Values(counts))); len(counts) != c.rows || top < c.least || top > c.most {
			t.Errorf("%s: %d rows, of which the most popular has %d records", c.value, len(counts), top)
		}
	}
}

func TestChosenRowsNeedNoOrder(t *testing.T) {
	s, err := withProducts(t, `p = products[keys.zipf(100)]`, `key = p["sku"], value = p`)
	for _, line := range sampled(t, s, err, 20) {
		if key, value, _ := strings.Cut(line, "|"); !strings.HasPrefix(value, `{"sku":`+key+",") {
			t.Errorf("the key is from another row: %s", line)
		}
	}
	if sc := &s.Plan.Scenarios[0]; sc.Produce[0].OrdersRows() || !sc.SendsProbes(0) {
		t.Error("the flow is treated like one that sends the file in order")
	}
}

func TestEachItemOfAListDrawsItsRow(t *testing.T) {
	const item, chosen = `dict(p, count = gen.int(1, 3))`, `p = products[keys.sequential()]`
	// want has the SKUs of the second record: its own, and then those of its items.
	for _, c := range []struct {
		setup, value, want string
		noted              bool
	}{
		{"p = products", `{"items": gen.list(` + item + `, 3)}`, "0 [3 4 5]", false},
		{chosen, `{"items": gen.list(` + item + `, 3)}`, "0 [3 4 5]", false},
		{chosen, `gen.shared({"items": gen.list(` + item + `, 3)})`, "0 [3 4 5]", false},
		{chosen, `{"items": gen.list(dict(p, items = gen.list(` + item + `, 2)), 2)}`, "0 [2 [2 2] 3 [3 3]]", false},
		{chosen, `dict(products, items = gen.list(` + item + `, 2))`, "1 [2 3]", false},
		{chosen, `dict(p, items = gen.list(` + item + `, 2))`, "1 [1 1]", true},
		{"p = gen.shared(products)", `{"items": gen.list(` + item + `, 2)}`, "0 [1 1]", false},
	} {
		var skus func(p product) string
		skus = func(p product) string {
			var items []string
			for _, item := range p.Items {
				items = append(items, skus(item))
			}
			return strings.TrimSuffix(fmt.Sprint(p.SKU, " ", items), " []")
		}
		s, err := withProducts(t, c.setup, "value = "+c.value)
		got := skus(products(t, sampled(t, s, err, 2))[1])
		if noted := strings.Contains(fmt.Sprint(s.Notes), "the same row"); got != c.want || noted != c.noted {
			t.Errorf("%s with %s: got %s, want %s; notes %v", c.value, c.setup, got, c.want, s.Notes)
		}
	}
}

func TestBasketLastsThroughFlowsAndSteps(t *testing.T) {
	s, err := withProducts(t, `
basket = {"items": gen.list(dict(products[keys.uniform(100)], count = 1), 2, max = 4)}
shared, order = gen.shared(basket), gen.entity(basket)
scenario("flows", produce("a", value = shared), produce("b", key = gen.uuid(), value = shared), rate = 5, duration = "5s")
scenario("steps", lifecycle(step("a", "a", value = order, next = "b"), step("b", "b", value = order),
    key = products[gen.entity(keys.zipf(100))]["sku"]), rate = 5, duration = "5s")`, `value = "v"`)
	if err != nil {
		t.Fatal(err)
	}
	for _, sc := range s.Plan.Scenarios[:2] {
		var lines [2][]string
		fields := make([][]byte, 20)
		for f := range lines {
			r, err := gen.NewRecords(&sc.Produce[f], 1, f, 0, 1)
			if err != nil {
				t.Fatal(err)
			}
			for i := range fields {
				var record gen.Sample
				if sc.HasLifecycle() {
					record, fields[i] = r.SampleStep(gen.SampleTime, fields[i])
				} else {
					record.Value = r.Sample(gen.SampleTime).Value
				}
				lines[f] = append(lines[f], string(record.Key)+"|"+string(record.Value))
			}
		}
		mixed := slices.DeleteFunc(products(t, lines[0]), func(p product) bool { return p.Items[0].SKU == p.Items[1].SKU })
		if !slices.Equal(lines[0], lines[1]) || len(mixed) < 18 {
			t.Errorf("%s: %q", sc.Name, lines)
		}
	}
}

func TestImpossibleChoicesOfRowsAreRefused(t *testing.T) {
	for value, want := range map[string]string{
		`products[keys.zipf(500)]`:                 "500 keys to choose among 100 rows: lower their number to 100",
		`products[gen.int(1, 100)]`:                "numbered from 0 to 99",
		`products[gen.uuid()]`:                     "such as keys.uniform(100)",
		`products[keys.zipf(5, format = "int64")]`: "in a text format",
		`products["sku"][keys.zipf(5)]`:            "choose the row first",
		`gen.shared(products)[keys.zipf(5)]`:       "choose the row first",
		`products[keys.zipf(5)][keys.zipf(5)]`:     "choose the row first",
		`products[keys.zipf(5)]["skus"]`:           `did you mean "sku"`,
	} {
		if _, err := withProducts(t, "", "value = "+value); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", value, err, want)
		}
	}
}
