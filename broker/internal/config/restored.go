package config

import (
	"slices"
	"strings"
)

// RestoredPrefix marks a cluster-wide dynamic setting that a restore has written: beside NAME, the metadata has the key
// RestoredPrefix+NAME. No client has declared such a setting, so it is described as static configuration, and it survives
// a tool that resets the dynamic settings. Setting it, or deleting the marker, makes it an ordinary one.
const RestoredPrefix = "restored."

// RestoredComplete is a key among the cluster-wide settings which says that all that restores have written are marked.
// Earlier releases marked none.
const RestoredComplete = RestoredPrefix + "complete"

// restoredCluster is the source of a restored value.
const restoredCluster = "set by a restore"

// SetRestored adds a restored setting to cluster-wide settings.
func SetRestored(cluster map[string]string, name, value string) {
	cluster[name], cluster[RestoredPrefix+name] = value, ""
}

// KeepRestored adds the restored settings of before to next, which is the result of changes, except those that the changes
// set or unmark. Of the restored settings, the changes can delete only the deletable ones by their own names.
func KeepRestored(before, next map[string]string, changes []Change, deletable ...string) {
	for marker := range before {
		name, marks := strings.CutPrefix(marker, RestoredPrefix)
		if marker == RestoredComplete {
			next[marker] = ""
		}
		if !marks || marker == RestoredComplete {
			continue
		}
		value, present := before[name]
		if present && !slices.ContainsFunc(changes, func(c Change) bool {
			return c.Name == marker || c.Name == name && (c.Op != OpDelete || slices.Contains(deletable, name))
		}) {
			SetRestored(next, name, value)
		} else {
			delete(next, marker)
		}
	}
}
