package setup

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/streambus/streambus/loadscript/internal/report"
)

// maxBrokerSettings limits how many broker settings the report keeps.
const maxBrokerSettings = 300

// BrokerConfig returns the brokers' non-default settings, without secrets. A setting that all brokers share appears
// once. The result is nil if the cluster refuses the request, which does not invalidate a run.
func BrokerConfig(ctx context.Context, admin *kadm.Client, ids []int32) []report.BrokerSetting {
	described, err := admin.DescribeBrokerConfigs(ctx, ids...)
	if err != nil {
		return nil
	}
	type setting struct{ name, value string }
	brokers := map[setting][]string{}
	for _, r := range described {
		for _, c := range r.Configs {
			if r.Err != nil || c.Sensitive || c.Value == nil || *c.Value == "" ||
				c.Source == kmsg.ConfigSourceDefaultConfig || isSecret(c.Key) {
				continue
			}
			s := setting{c.Key, *c.Value}
			brokers[s] = append(brokers[s], r.Name)
		}
	}
	var out []report.BrokerSetting
	for s, names := range brokers {
		if len(names) == len(described) {
			out = append(out, report.BrokerSetting{Name: s.name, Value: s.value, Broker: -1})
			continue
		}
		for _, id := range ids {
			if slices.Contains(names, strconv.Itoa(int(id))) {
				out = append(out, report.BrokerSetting{Name: s.name, Value: s.value, Broker: id})
			}
		}
	}
	slices.SortFunc(out, func(a, b report.BrokerSetting) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Broker, b.Broker))
	})
	return out[:min(len(out), maxBrokerSettings)]
}

// isSecret reports whether a setting's name suggests a secret, for brokers that do not mark sensitive settings.
func isSecret(name string) bool {
	for _, word := range []string{"password", "secret", "jaas", "credential", "private", "token"} {
		if strings.Contains(strings.ToLower(name), word) {
			return true
		}
	}
	return false
}
