//go:build clients

package clients

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// recordFacts describes a sequence of records regardless of how their partitions interleave.
func recordFacts(verb string, records []seenRecord) []string {
	var numbers []int
	last, notes := map[string]int{}, map[string]bool{}
	for _, record := range records {
		n, err := strconv.Atoi(record.value)
		switch {
		case err != nil:
			notes[verb+" "+strconv.Quote(record.value)] = true
			continue
		case slices.Contains(numbers, n):
			notes["duplicated"] = true
		case n < last[record.partition]:
			notes["reordered"] = true
		}
		numbers, last[record.partition] = append(numbers, n), n
	}
	return append([]string{verb + " " + formatRanges(numbers)}, slices.Sorted(maps.Keys(notes))...)
}

// formatRanges formats a set of numbers as "0-5,9".
func formatRanges(numbers []int) string {
	if len(numbers) == 0 {
		return "nothing"
	}
	numbers = slices.Compact(slices.Sorted(slices.Values(numbers)))
	var b strings.Builder
	for i, n := range numbers {
		switch {
		case i == 0 || numbers[i-1] != n-1:
			fmt.Fprint(&b, ",", n)
		case i == len(numbers)-1 || numbers[i+1] != n+1:
			fmt.Fprint(&b, "-", n)
		}
	}
	return b.String()[1:]
}

func TestDifferentialFacts(t *testing.T) {
	// A record is the letter of its partition, followed by its value.
	for sequence, want := range map[string]string{
		"":               "stored nothing",
		"b1 b3 a0 a2":    "stored 0-3",
		"a0 a2 a3 a4 a9": "stored 0,2-4,9",
		"a2 b1 a0":       "stored 0-2; reordered",
		"a0 a1 a0 a1":    "stored 0-1; duplicated",
		"a0 anull":       `stored 0; stored "null"`,
	} {
		var records []seenRecord
		for word := range strings.FieldsSeq(sequence) {
			records = append(records, seenRecord{word[:1], word[1:]})
		}
		if got := strings.Join(recordFacts("stored", records), "; "); got != want {
			t.Errorf("%q: got %q, want %q", sequence, got, want)
		}
	}
}
