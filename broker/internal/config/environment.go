package config

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/streambus/streambus/internal/text"
)

// FailpointsVariable enables failpoints in a broker under test (package failpoint). It is not a setting.
const FailpointsVariable = "STREAMBUS_FAILPOINTS"

// InsecureVariable stands for the flag --insecure. It is not a setting.
const InsecureVariable = "STREAMBUS_INSECURE"

// serviceLink matches the NAME=value pairs that Kubernetes and Docker inject for a service named streambus, kafka,
// streambus-* or kafka-*.
var serviceLink = regexp.MustCompile(
	`^(STREAMBUS|KAFKA)_(\w+_)?(SERVICE_HOST=|SERVICE_PORT(_\w+)?=|PORT_\d+_(TCP|UDP|SCTP)(_\w+)?=|PORT=(tcp|udp|sctp)://)`)

// environ reads STREAMBUS_NODE_ID and the like. Orchestrators and CI systems put their own variables under the same
// prefix, so an unknown one is only a warning, unless it is almost certainly a misspelled setting.
func (l *loader) environ(env []string) {
	for _, kv := range env {
		name, raw, _ := strings.Cut(kv, "=")
		rest, ok := strings.CutPrefix(name, "STREAMBUS_")
		if !ok || rest == "" || slices.Contains([]string{FailpointsVariable, InsecureVariable, ImageVariable}, name) || serviceLink.MatchString(kv) {
			continue
		}
		key := EnvKey(rest)
		if isKnownKey(key) || misspelled(key) {
			l.put(entry{key, raw, "environment " + name})
			continue
		}
		l.cfg.Warnings = append(l.cfg.Warnings, fmt.Sprintf("environment %s is ignored: unknown key %q%s", name, key, didYouMean(key)))
	}
}

// isKnownKey reports whether the loader knows what to do with a key.
func isKnownKey(key string) bool {
	return Find(key) != nil || ignoreReason(key) != "" || strings.HasPrefix(key, listenerPrefix)
}

// misspelled reports whether an unknown key is within two edits of a setting and too long for that to be a coincidence,
// as it is for STREAMBUS_NODE_IP and node.id.
func misspelled(key string) bool {
	const minLength, maxEdits = 12, 2
	return len(key) >= minLength && slices.ContainsFunc(Defs, func(d Def) bool {
		return max(len(key)-len(d.Name), len(d.Name)-len(key)) <= maxEdits && text.Distance(key, d.Name) <= maxEdits
	})
}

// EnvKey converts the part of a variable's name after STREAMBUS_ to a key: _ is '.', __ is '_', ___ is '-'.
func EnvKey(s string) string {
	s = strings.ToLower(s)
	s = strings.ReplaceAll(s, "___", "-")
	s = strings.ReplaceAll(s, "__", "\x00")
	s = strings.ReplaceAll(s, "_", ".")
	return strings.ReplaceAll(s, "\x00", "_")
}
