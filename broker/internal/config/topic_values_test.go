package config

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// unlikeKafka are the values that Kafka and this broker judge differently, by setting, with the reason.
var unlikeKafka = map[string]struct {
	values []string
	why    string
}{
	"segment.bytes":             {[]string{"14", "17", "18", "22", "23", "1048575"}, "Kafka took 14 and more before version 4, and topics that come from there have such values"},
	"cleanup.policy":            {[]string{"delete,"}, "nothing between commas is nothing"},
	"remote.storage.enable":     {[]string{"true"}, "Kafka refuses it, too, where the broker has no tiered storage"},
	"min.cleanable.dirty.ratio": {[]string{"NaN"}, "not a number"},
}

// TestTopicValuesAreKafkas holds each topic setting of Kafka against what Kafka says of many values.
func TestTopicValuesAreKafkas(t *testing.T) {
	text, err := os.ReadFile("testdata/topic-values.tsv")
	if err != nil {
		t.Fatal(err)
	}
	quoted := regexp.MustCompile(`"[^"]*"`)
	var candidates []string
	settings := 0
	for line := range strings.Lines(string(text)) {
		name, list, ok := strings.Cut(strings.TrimSpace(line), "\t")
		if strings.HasPrefix(line, "#") || !ok {
			continue
		}
		values := quoted.FindAllString(list, -1)
		if name == "candidates" {
			candidates = values
			continue
		}
		settings++
		v := live(t).View()
		for _, c := range candidates {
			raw := strings.Trim(c, `"`)
			fault := v.CheckTopic(map[string]string{name: raw})
			kafka := slices.Contains(values, c)
			if differs := slices.Contains(unlikeKafka[name].values, raw); (fault == "") == kafka == differs {
				t.Errorf("%s = %s: Kafka takes it: %v; here: %q", name, c, kafka, fault)
			}
		}
	}
	if settings != 37 {
		t.Errorf("%d settings were compared; Kafka 4.4.0 has 37", settings)
	}
}
