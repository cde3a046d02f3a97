package change

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

func TestSettingValue(t *testing.T) {
	for _, c := range [][3]string{
		{"retention.ms", "7d", "604800000"}, {"retention.ms", "3m 10s", "190000"}, {"flush.ms", "250 ms", "250"},
		{"retention.ms", "1,000", "1000"}, {"retention.ms", "-1", "-1"}, {"retention.ms", "9223372036854775807", "9223372036854775807"},
		{"retention.bytes", "1.1 GB", "1100000000"}, {"segment.bytes", "1GiB", "1073741824"}, {"retention.bytes", "-1", "-1"},
	} {
		if got := settingValue(c[0], c[1]); got != c[2] {
			t.Errorf("%s=%s became %s, want %s", c[0], c[1], got, c[2])
		}
	}

	// The broker refuses these, or they mean something else to it.
	for _, c := range [][2]string{
		{"retention.ms", ""}, {"retention.ms", "1 2h"}, {"retention.ms", "1 000"}, {"retention.ms", "1us"}, {"retention.ms", "-7d"},
		{"retention.ms", "1GB"}, {"retention.ms", "2026-11-24"}, {"retention.ms", "@7d"}, {"retention.bytes", "7d"},
		{"retention.bytes", "1,5GB"}, {"retention.bytes", "1.5"}, {"retention.bytes", "1MB/s"}, {"cleanup.policy", "7d"}, {"replicas", "1,100"},
	} {
		if got := settingValue(c[0], c[1]); got != c[1] {
			t.Errorf("%s=%s became %s", c[0], c[1], got)
		}
	}
}

func TestParseScope(t *testing.T) {
	isTopic := func(name string) bool { return slices.Contains([]string{"a", "b", "b-1"}, name) }
	for items, want := range map[string]string{
		"a|a:1": "map[a:[]]", "a:1|a": "map[a:[]]", "a:0|a:1|b": "map[a:[0 1] b:[]]", " a : 1 2 ": "map[a:[1 2]]",
		"a-1, a-3 b": "map[a:[1 3] b:[]]", "b-1": "map[b-1:[]]", "b-1-0": "map[b-1:[0]]", "c-1": "map[c-1:[]]",
		" ": "map[]", "a:": "map[]", "a:x": "map[]",
	} {
		if scope, err := parseScope(strings.Split(items, "|"), isTopic); fmt.Sprint(scope) != want || (err != nil) != (want == "map[]") {
			t.Errorf("%q: %v, %v; want %s", items, scope, err, want)
		}
	}
}
