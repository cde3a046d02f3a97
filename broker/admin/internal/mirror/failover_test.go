package mirror

import (
	"fmt"
	"strings"
	"testing"
)

func TestSelectFailover(t *testing.T) {
	mirrorOf := func(name, source, enabled string) *topic {
		own := setting{value: enabled}
		return &topic{name: name, record: &topicRecord{SourceCluster: source},
			target: &side{settings: settings{mirrorEnable: own, defaultPrefix + mirrorEnable: own}}}
	}
	for want, c := range map[string]struct {
		topics   []*topic
		selected selection
	}{
		"several sources":        {topics: []*topic{mirrorOf("a", "x", "true"), mirrorOf("b", "y", "true")}},
		"[a] from x":             {topics: []*topic{mirrorOf("a", "x", "true"), mirrorOf("b", "y", "false"), mirrorOf(schemasTopic, "x", "true")}},
		"[_schemas] from x":      {[]*topic{mirrorOf(schemasTopic, "x", "true")}, selection{schemasTopic}},
		"has no mirror topic b":  {[]*topic{mirrorOf("a", "x", "true"), {name: "b", target: &side{}}}, selection{"a", "b"}},
		"name them with --topic": {},
	} {
		s, err := selectFailover(c.topics, c.selected)
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprint(namesOf(s.with(statusMirrored)), " from ", s.sourceCluster)
		}
		if !strings.Contains(got, want) {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
