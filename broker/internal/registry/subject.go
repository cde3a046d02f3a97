package registry

import (
	"strings"
	"unicode"
	"unicode/utf8"
)

// A subject outside the default context is qualified, as in :.staging:orders-value. Without the last part, that names
// the context itself, which can have a configuration and a mode. The empty subject names the whole registry.

// DefaultContext is the context of unqualified subjects.
const DefaultContext = "."

// AllContexts, at the start of a subject prefix, matches every context.
const AllContexts = ":*:"

// maxSubject is the longest qualified subject in bytes.
const maxSubject = 1024

// split returns a subject's context and unqualified name.
func split(subject string) (context, name string) {
	if !strings.HasPrefix(subject, ":.") {
		return DefaultContext, subject
	}
	context, name, _ = strings.Cut(subject[1:], ":")
	return context, name
}

func contextOf(subject string) string {
	context, _ := split(subject)
	return context
}

// Qualify returns the canonical spelling of a subject. An unqualified subject belongs to the given context.
func Qualify(context, subject string) string {
	if strings.HasPrefix(subject, ":.") {
		context, subject = split(subject)
	}
	if context == DefaultContext && !strings.HasPrefix(subject, ":.") {
		return subject
	}
	return ":" + context + ":" + subject
}

// isScope reports whether a subject names a context or the whole registry.
func isScope(subject string) bool {
	_, name := split(subject)
	return name == ""
}

// scopes returns where a subject's configuration and mode come from, the most specific first.
func scopes(subject string) [3]string {
	return [3]string{subject, Qualify(contextOf(subject), ""), ""}
}

// hasPrefix reports whether a subject matches the subjectPrefix of a listing.
func hasPrefix(subject, prefix string) bool {
	context, name := split(subject)
	if rest, all := strings.CutPrefix(prefix, AllContexts); all {
		return strings.HasPrefix(name, rest)
	}
	wanted, rest := split(prefix)
	return context == wanted && strings.HasPrefix(name, rest)
}

// TopicOf returns the topic whose ACLs apply to a subject.
func TopicOf(subject string) string {
	_, name := split(subject)
	if topic, ok := strings.CutSuffix(name, "-value"); ok {
		return topic
	}
	return strings.TrimSuffix(name, "-key")
}

// checkScope validates the name of a subject, a context or the registry that is about to be stored.
func checkScope(subject string) error {
	_, name := split(subject)
	if len(subject) > maxSubject || !utf8.ValidString(subject) || strings.ContainsFunc(subject, unicode.IsControl) ||
		strings.HasPrefix(name, AllContexts) || strings.HasPrefix(name, ":.") {
		return Errorf(InvalidSubject, "The subject %.100q is invalid: use at most %d bytes of UTF-8, no control "+
			"characters, and at most one context.", subject, maxSubject)
	}
	return nil
}

// checkSubject validates the name of a subject that is about to get a version.
func checkSubject(subject string) error {
	if isScope(subject) {
		return Errorf(InvalidSubject, "The subject %.100q has no name.", subject)
	}
	return checkScope(subject)
}
