package api

import "fmt"

// mirrorRebuilds reports whether some topic is the old copy that `streambus mirror` keeps while it deletes the named
// topic and creates it again. If a consumer auto-created the topic in between, the mirror would find its name taken.
func (s *Server) mirrorRebuilds(name string) bool {
	return s.Topics.HasStem(fmt.Sprintf("%s_old.%.200s", MirrorID, name))
}
