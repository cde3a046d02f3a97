package config

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// unlikeKafka are the values that only one of Kafka and this broker accepts, by setting, with the reason.
var unlikeKafka = map[string]struct {
	values []string
	why    string
}{
	"segment.bytes": {[]string{"14", "17", "18", "22", "23", "1048575"},
		"Kafka accepted 14 and more before version 4, and migrated topics have such values"},
	"cleanup.policy":            {[]string{"delete,"}, "empty list items are ignored"},
	"remote.storage.enable":     {[]string{"true"}, "Kafka also rejects it on a broker without tiered storage"},
	"min.cleanable.dirty.ratio": {[]string{"NaN"}, "not a number"},
}

// TestTopicValuesMatchKafka checks that each topic setting accepts the same values as in Kafka.
func TestTopicValuesMatchKafka(t *testing.T) {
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
			problem := v.CheckTopic(map[string]string{name: raw})
			kafka := slices.Contains(values, c)
			if differs := slices.Contains(unlikeKafka[name].values, raw); (problem == "") == kafka == differs {
				t.Errorf("%s = %s: Kafka accepts it: %v; here: %q", name, c, kafka, problem)
			}
		}
	}
	if settings != 37 {
		t.Errorf("%d settings were compared; Kafka 4.4.0 has 37", settings)
	}
}

// Kafka refuses a topic with a setting that it does not know, so the guide's MirrorMaker configuration must exclude them all.
func TestReturnToKafkaExcludesOwnSettings(t *testing.T) {
	guide, err := os.ReadFile("../../../docs/migrate-from-kafka.md")
	list := regexp.MustCompile(`(?s)new->old.config.properties.exclude = (.*?)\n\n`).FindSubmatch(guide)
	if list == nil {
		t.Fatalf("the guide has no such list: %v", err)
	}
	patterns := strings.NewReplacer(`\\`, `\`, "\\\n", "", " ", "", ",", "|").Replace(string(list[1]))
	excluded := regexp.MustCompile("^(" + patterns + ")$")
	for _, d := range TopicDefs {
		if d.Own && !excluded.MatchString(d.Name) {
			t.Errorf("the guide does not exclude %s", d.Name)
		}
	}
}
