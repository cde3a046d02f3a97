package registryclient

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

func TestImportsStayInTheirContext(t *testing.T) {
	stored := map[string][]Reference{
		":.staging:address": {{"Zip", "zip", 1}, {"Country", ":.:country", 1}},
		":.staging:zip":     nil,
		"country":           {{"Code", "code", 1}},
		"code":              nil,
		"loop":              {{"Loop", "loop", 1}},
	}
	fetch := func(subject string, _ int) (Version, error) {
		references, ok := stored[subject]
		if !ok {
			return Version{}, fmt.Errorf("no subject %s", subject)
		}
		return Version{References: references}, nil
	}
	order := Version{Subject: ":.staging:order", References: []Reference{{"Address", "address", 1}, {"Zip", "zip", 1}}}
	imports, err := Imports(order, fetch)
	var got []string
	for _, i := range imports {
		got = append(got, i.Version.Subject)
	}
	if want := []string{":.staging:zip", "code", "country", ":.staging:address"}; err != nil || !slices.Equal(got, want) {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
	if _, err := Imports(Version{References: stored["loop"]}, fetch); !strings.Contains(fmt.Sprint(err), "cycle") {
		t.Errorf("a cycle: %v", err)
	}
}
