package mirror

import (
	"fmt"
	"strings"
	"testing"
)

func TestLostSources(t *testing.T) {
	for name, c := range map[string]struct {
		mirrored  string // TOPIC:SOURCE …
		responder string // its ID and its topics; empty if nothing answers
		want      string
	}{
		"lost":                        {"a:x b:x", "", "[x]"},
		"one of two is lost":          {"a:x b:y", "", "several sources"},
		"one of two answers":          {"a:x b:y", "y b", "[y]"},
		"emptied":                     {"a:x", "new", "[x]"},
		"emptied, and used again":     {"a:x b:y", "new a c", "[x]"},
		"emptied, and mirrored again": {"a:x c:new", "new a c", "[new x]"},
		"another cluster":             {"a:x", "z c", "several sources"},
		"never mirrored":              {"", "z c", "[z]"},
	} {
		var mirrored []*topic
		for word := range strings.FieldsSeq(c.mirrored) {
			name, source, _ := strings.Cut(word, ":")
			mirrored = append(mirrored, &topic{name: name, record: &topicRecord{SourceCluster: source}})
		}
		var responder *metadata
		if words := strings.Fields(c.responder); len(words) > 0 {
			responder = &metadata{clusterID: words[0], topics: map[string]*side{}}
			for _, name := range words[1:] {
				responder.topics[name] = &side{}
			}
		}
		if got := fmt.Sprint(lostSources(mirrored, responder, nil)); !strings.Contains(got, c.want) {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}
