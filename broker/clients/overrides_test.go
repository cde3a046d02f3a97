package clients

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/streambus/streambus/tools/testenv"
)

// Tools wait for a change of a setting by reading it back. kafkaOverrides records what Apache Kafka describes before, during
// and after an override of each dynamic setting; TestOverridesOfKafka writes it.
const kafkaOverrides = "testdata/overrides.txt"

// An overrideScope is where an override is set, and where it is read back.
type overrideScope struct {
	name      string
	kind      kmsg.ConfigResourceType
	set, read string
	last      string // a setting that takes the value 9000, and shows that the earlier changes have been applied
}

var overrideScopes = []overrideScope{
	{"broker", kmsg.ConfigResourceTypeBroker, "1", "1", "log.index.interval.bytes"},
	{"cluster", kmsg.ConfigResourceTypeBroker, "", "", "log.index.interval.bytes"},
	{"cluster-on-broker", kmsg.ConfigResourceTypeBroker, "", "1", "log.index.interval.bytes"},
	{"topic", kmsg.ConfigResourceTypeTopic, "overridden", "overridden", "index.interval.bytes"},
	{"group", kmsg.ConfigResourceTypeGroupConfig, "overridden", "overridden", "consumer.heartbeat.interval.ms"},
}

type override struct{ name, value string }

// overrider changes and describes the settings of one scope.
type overrider struct {
	overrideScope
	t  *testing.T
	cl *kgo.Client
}

func newOverriders(t *testing.T, addr string) (all []overrider) {
	cl, err := kgo.NewClient(kgo.SeedBrokers(addr))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cl.Close)
	create := &kmsg.CreateTopicsRequest{TimeoutMillis: 30_000,
		Topics: []kmsg.CreateTopicsRequestTopic{{Topic: "overridden", NumPartitions: 1, ReplicationFactor: 1}}}
	if _, err := create.RequestWith(t.Context(), cl); err != nil {
		t.Fatal(err)
	}
	for _, scope := range overrideScopes {
		all = append(all, overrider{scope, t, cl})
	}
	return all
}

// describe returns no setting while the resource is unknown.
func (o overrider) describe() map[string]kmsg.DescribeConfigsResponseResourceConfig {
	req := &kmsg.DescribeConfigsRequest{Resources: []kmsg.DescribeConfigsRequestResource{{ResourceType: o.kind, ResourceName: o.read}}}
	resp, err := req.RequestWith(o.t.Context(), o.cl)
	if err != nil {
		o.t.Fatal(err)
	}
	all := map[string]kmsg.DescribeConfigsResponseResourceConfig{}
	for _, c := range resp.Resources[0].Configs {
		all[c.Name] = c
	}
	return all
}

func (o overrider) alter(op kmsg.IncrementalAlterConfigOp, x override) error {
	req := &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{ResourceType: o.kind,
		ResourceName: o.set, Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: x.name, Op: op, Value: &x.value}}}}}
	resp, err := req.RequestWith(o.t.Context(), o.cl)
	if err != nil {
		o.t.Fatal(err)
	}
	return kerr.ErrorForCode(resp.Resources[0].ErrorCode)
}

// settled returns the descriptions once the earlier changes have been applied.
func (o overrider) settled(value string) (all map[string]kmsg.DescribeConfigsResponseResourceConfig) {
	op := kmsg.IncrementalAlterConfigOpSet
	if value == "" {
		op = kmsg.IncrementalAlterConfigOpDelete
	}
	if err := o.alter(op, override{o.last, value}); err != nil {
		o.t.Fatal(err)
	}
	testenv.Eventually(o.t, o.last+" is applied", func() bool {
		all = o.describe()
		shown := all[o.last].Value
		return (shown != nil && *shown == "9000") == (value != "")
	})
	return all
}

// run sets and deletes overrides, and returns a line for each.
func (o overrider) run(all []override) (lines []string) {
	all = slices.DeleteFunc(slices.Clone(all), func(x override) bool { return x.name == o.last })
	before, refused := o.describe(), map[string]bool{}
	for _, x := range all {
		refused[x.name] = o.alter(kmsg.IncrementalAlterConfigOpSet, x) != nil
	}
	during := o.settled("9000")
	for _, x := range all {
		_ = o.alter(kmsg.IncrementalAlterConfigOpDelete, x) // a refusal shows in the last description
	}
	after := o.settled("")
	for _, x := range all {
		seen := "refused"
		if !refused[x.name] {
			seen = fmt.Sprintf("%s, %s, %s", described(before[x.name]), described(during[x.name]), described(after[x.name]))
		}
		lines = append(lines, fmt.Sprintf("%s %s %q: %s", o.name, x.name, x.value, seen))
	}
	return lines
}

// described leaves out the defaults, which package config compares.
func described(c kmsg.DescribeConfigsResponseResourceConfig) string {
	switch {
	case c.Name == "":
		return "absent"
	case c.Value == nil:
		return "null"
	case c.Source == kmsg.ConfigSourceDefaultConfig || c.Source == kmsg.ConfigSourceStaticBrokerConfig:
		return "default"
	}
	return fmt.Sprintf("%q from %v", *c.Value, c.Source)
}

// overrideDeviations are the beginnings of the names of the settings that differ, as docs/migrate-from-kafka.md says.
var overrideDeviations = []string{"listener.name.", "sasl.", "ssl.", "min.insync.replicas"}

func TestOverridesAreDescribedAsByKafka(t *testing.T) {
	recorded, err := os.ReadFile(kafkaOverrides)
	if err != nil {
		t.Fatal(err)
	}
	excused := map[string]bool{}
	for _, o := range newOverriders(t, startStreamBus(t).addr) {
		var all []override
		var want []string
		for line := range strings.Lines(string(recorded)) {
			var x override
			if _, err := fmt.Sscanf(line, o.name+" %s %q:", &x.name, &x.value); err == nil {
				all, want = append(all, x), append(want, strings.TrimSpace(line))
			}
		}
		if len(all) < 10 {
			t.Fatalf("%s has only %d settings of scope %s", kafkaOverrides, len(all), o.name)
		}
		for i, got := range o.run(all) {
			at := slices.IndexFunc(overrideDeviations, func(name string) bool { return strings.HasPrefix(all[i].name, name) })
			switch {
			case got == want[i]:
			case at >= 0 && (strings.HasSuffix(got, ": refused") || all[i].name == "min.insync.replicas"):
				excused[overrideDeviations[at]] = true
			default:
				t.Errorf("\n     ours: %s\n    Kafka: %s", got, want[i])
			}
		}
	}
	for _, name := range overrideDeviations {
		if !excused[name] {
			t.Errorf("%s now matches Kafka: remove its deviation", name)
		}
	}
}
