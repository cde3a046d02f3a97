package api

import (
	"fmt"
	"strings"

	"github.com/streambus/streambus/broker/internal/replicas/topics"
)

// mirrorRebuilds reports whether some topic is the old copy that `streambus mirror` keeps while it deletes the named
// topic and creates it again. If a consumer auto-created the topic in between, the mirror would find its name taken.
func (s *Server) mirrorRebuilds(name string) bool {
	prefix := fmt.Sprintf("%s_old.%.200s.", MirrorID, name)
	return s.Topics.ContainsFunc(func(t *topics.Topic) bool {
		id, ok := strings.CutPrefix(t.Name, prefix)
		return ok && !strings.Contains(id, ".")
	})
}
