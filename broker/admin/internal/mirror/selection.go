package mirror

import (
	"path"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// selection holds topic names and patterns. An empty one selects every topic whose name does not begin with "_";
// mirror.includes adds schemasTopic.
type selection []string

const wildcards = `*?[\`

// schemasTopic stores a schema registry.
const schemasTopic = "_schemas"

// neverMirrored are the topics that describe a cluster itself. Not every broker version marks them as internal.
var neverMirrored = []string{
	"__consumer_offsets", "__transaction_state", "__share_group_state", "__cluster_metadata", StateTopic,
}

// clusterOwn reports whether a topic is never mirrored.
func clusterOwn(topic string) bool {
	return slices.Contains(neverMirrored, topic) || strings.HasPrefix(topic, oldCopyPrefix)
}

func (s selection) includes(topic string) bool {
	switch {
	case clusterOwn(topic):
		return false
	case len(s) == 0:
		return !strings.HasPrefix(topic, "_")
	}
	return slices.ContainsFunc(s, func(pattern string) bool {
		match, _ := path.Match(pattern, topic) // the caller of this package has validated the pattern
		return match
	})
}

// admits is includes for a topic that is known to have been mirrored, which the default selection never leaves out.
func (s selection) admits(topic string) bool { return len(s) == 0 || s.includes(topic) }

// literals returns the topics that are selected by name, and so must exist.
func (s selection) literals() []string {
	return slices.DeleteFunc(slices.Clone(s), func(name string) bool {
		return strings.ContainsAny(name, wildcards) || !s.includes(name)
	})
}

// prefixes returns what precedes the first wildcard of each pattern. The default selection has the empty prefix.
func (s selection) prefixes() (prefixes []string) {
	if len(s) == 0 {
		return []string{""}
	}
	for _, pattern := range s {
		if i := strings.IndexAny(pattern, wildcards); i >= 0 {
			prefixes = append(prefixes, pattern[:i])
		}
	}
	return prefixes
}

// covers reports whether an ACL can apply to clients of the selected topics. Cluster ACLs are left out: the source's
// administrators need not be the target's.
func (s selection) covers(a acl) bool {
	switch {
	case a.Resource != kmsg.ACLResourceTypeTopic:
		return a.Resource == kmsg.ACLResourceTypeGroup || a.Resource == kmsg.ACLResourceTypeTransactionalId
	case a.Pattern == kmsg.ACLResourcePatternTypeLiteral && strings.HasPrefix(a.Name, oldCopyPrefix):
		return false
	case len(s) == 0 || a.Name == "*":
		return true
	case a.Pattern != kmsg.ACLResourcePatternTypePrefixed:
		return s.includes(a.Name)
	}
	return slices.ContainsFunc(s, func(pattern string) bool {
		i := strings.IndexAny(pattern, wildcards)
		if i < 0 {
			return strings.HasPrefix(pattern, a.Name)
		}
		return strings.HasPrefix(pattern[:i], a.Name) || strings.HasPrefix(a.Name, pattern[:i])
	})
}
