//go:build clients

package clients

import (
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/streambus/streambus/tools/testenv"
)

// unlisted are the dynamic settings that Kafka describes only while they are set, if at all.
var unlisted = []override{
	{"follower.replication.throttled.rate", "1000000"}, {"leader.replication.throttled.rate", "1000000"},
	{"replica.alter.log.dirs.io.max.bytes.per.second", "1000000"},
	{"listener.name.plaintext.max.connections", "1000"}, {"listener.name.plaintext.max.connection.creation.rate", "1000"},
}

// TestOverridesOfKafka checks kafkaOverrides against a real Apache Kafka. With -record it rewrites the file.
func TestOverridesOfKafka(t *testing.T) {
	if _, err := require("kafka-4"); err != nil {
		t.Skip(err)
	}
	var lines []string
	for _, o := range newOverriders(t, startPeer(t, "kafka").addr) {
		listing := o
		var all []override
		if o.kind == kmsg.ConfigResourceTypeBroker {
			listing.read, all = "1", slices.Clone(unlisted)
		}
		testenv.Eventually(t, "the resource is known", func() bool { return len(listing.describe()) > 0 })
		described := listing.describe()
		for _, name := range slices.Sorted(maps.Keys(described)) {
			if value, ok := unusualSpelling(described[name]); ok {
				all = append(all, override{name, value})
			}
		}
		lines = append(lines, o.run(all)...)
	}
	got := strings.Join(lines, "\n") + "\n"
	if *record {
		if err := os.WriteFile(kafkaOverrides, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(kafkaOverrides)
	if diff := cmp.Diff(string(want), got); err != nil || diff != "" {
		t.Errorf("%s differs from Kafka (%v):\n%.3000s", kafkaOverrides, err, diff)
	}
}

// unusualSpelling returns a dynamic setting's value as a person might type it, or some number if it has none. It leaves out
// the settings whose values depend on the run, and those without a value that name a file or a class.
func unusualSpelling(c kmsg.DescribeConfigsResponseResourceConfig) (value string, ok bool) {
	switch {
	case c.ReadOnly || c.IsSensitive || strings.Contains(c.Name, "listener"):
		return "", false
	case c.Value == nil:
		return "01000000", c.ConfigType == kmsg.ConfigTypeInt || c.ConfigType == kmsg.ConfigTypeLong
	case c.ConfigType == kmsg.ConfigTypeBoolean:
		return strings.ToUpper(*c.Value), true
	case c.ConfigType == kmsg.ConfigTypeDouble && !strings.Contains(*c.Value, "E"):
		return *c.Value + "0", true
	case c.ConfigType == kmsg.ConfigTypeList:
		return strings.ReplaceAll(*c.Value, ",", " , "), true
	case c.ConfigType != kmsg.ConfigTypeString && strings.Trim(*c.Value, "0123456789") == "":
		return "0" + *c.Value, true
	}
	return *c.Value, true
}
