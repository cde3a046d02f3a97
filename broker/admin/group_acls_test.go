package admin

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestGroupSupport(t *testing.T) {
	const (
		silent   = ""
		older    = subjectClaimKey + "=sub"
		upgraded = older + " " + groupsClaimKey + "="
	)
	for _, c := range []struct {
		brokers []string
		want    string
	}{
		{[]string{upgraded + "groups", upgraded, silent}, ""},
		{[]string{upgraded, older}, ""}, // nobody uses groups
		{[]string{upgraded + "groups", older, silent}, "broker 2 is on an older release"},
		{[]string{older, upgraded + " listener.name.sso.oauthbearer." + groupsClaimKey + "=roles", older}, "brokers 1, 3 are"},
	} {
		var s groupSupport
		for i, pairs := range c.brokers {
			settings := map[string]kmsg.DescribeConfigsResponseResourceConfig{}
			for pair := range strings.FieldsSeq(pairs) {
				name, value, _ := strings.Cut(pair, "=")
				settings[name] = kmsg.DescribeConfigsResponseResourceConfig{Value: &value}
			}
			s.add(int32(i+1), settings)
		}
		if got := s.warning(); (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%q: %q, want %q", c.brokers, got, c.want)
		}
	}
}
