package consumer

import (
	"fmt"
	"maps"
	"regexp"
	"slices"

	"github.com/streambus/streambus/broker/internal/coordination/group/record"
	"github.com/streambus/streambus/internal/pattern"
)

// maxRegex limits a regular expression's length in bytes.
const maxRegex = 1024

// regex is a subscribed regular expression and the topics that it last resolved to.
type regex struct {
	re       *regexp.Regexp
	bytes    int64       // estimated memory of re
	topics   []string    // sorted
	version  int64       // version of the resolved image; 0 if never resolved, -1 if stale
	resolver string      // the member whose ACLs resolve it for all subscribers, as in Kafka; empty after a restart
	filter   TopicFilter // that member's filter at its last heartbeat
}

// subscriptions tracks the topics that the members subscribe to, by name or regular expression.
type subscriptions struct {
	*step
	members      *memberSet
	regexes      map[string]*regex
	hash         int64 // metadata hash of the subscribed topics at the last epoch bump
	imageVersion int64 // version of the image behind hash and regexes; 0 if none
}

// compile compiles a heartbeat's regular expression, and returns nil if it has none or it is already known. As in
// Kafka, it must match the whole topic name. Errors: ErrInvalidRegex.
func (s *subscriptions) compile(e Heartbeat) (*regex, error) {
	if !s.isNew(e.Regex) {
		return nil, nil
	}
	if len(*e.Regex) > maxRegex {
		return nil, fmt.Errorf("%w: %d bytes exceeds the limit of %d", ErrInvalidRegex, len(*e.Regex), maxRegex)
	}
	return compileRegex(*e.Regex, pattern.MaxBytes)
}

// isNew reports whether a heartbeat's regular expression has to be compiled.
func (s *subscriptions) isNew(text *string) bool {
	return text != nil && *text != "" && s.regexes[*text] == nil
}

func compileRegex(text string, maxBytes int64) (*regex, error) {
	var re *regexp.Regexp
	p, err := pattern.Parse(text, maxBytes)
	if err == nil {
		re, err = p.CompileWhole()
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %q: %w", ErrInvalidRegex, text, err)
	}
	return &regex{re: re, bytes: p.Bytes}, nil
}

// add registers a compiled expression.
func (s *subscriptions) add(text string, re *regex) { s.regexes[text], s.imageVersion = re, 0 }

// setFilter resolves m's regular expression with m's filter from now on, unless another subscriber's filter is in use.
func (s *subscriptions) setFilter(m *Member, filter TopicFilter) {
	re := s.regexes[m.regex]
	if m.regex == "" || re == nil {
		return
	}
	if other := s.members.byID[re.resolver]; other != nil && other != m && other.regex == m.regex {
		return
	}
	if re.resolver == "" {
		s.imageVersion = 0
	}
	if re.filter != filter {
		s.imageVersion = 0
		if re.version > 0 {
			re.version = -1
		}
	}
	re.resolver, re.filter = m.id, filter
}

// resolve matches a regular expression against the image.
func (s *subscriptions) resolve(text string, re *regex) {
	if re.version == s.image.version || re.resolver == "" {
		return
	}
	var topics []string
	for name := range s.image.byName.Keys() {
		if re.re.MatchString(name) && (re.filter == nil || re.filter.Allows(name)) {
			topics = append(topics, name)
		}
	}
	slices.Sort(topics)
	first := re.version == 0
	re.version = s.image.version
	if first || !slices.Equal(topics, re.topics) {
		re.topics = topics
		s.emit(record.Regex, text, &record.RegexValue{Topics: topics, Version: re.version, TimestampMs: s.now.UnixMilli()})
	}
}

// dropRegexes deletes the regular expressions that no member subscribes to.
func (s *subscriptions) dropRegexes() {
	for _, text := range slices.Sorted(maps.Keys(s.regexes)) {
		used := false
		for _, m := range s.members.byID {
			used = used || m.regex == text
		}
		if !used {
			delete(s.regexes, text)
			s.emit(record.Regex, text, nil)
		}
	}
}

// topicsOf returns a member's subscribed topic names, sorted and unique. The topics need not exist.
func (s *subscriptions) topicsOf(m *Member) []string {
	re := s.regexes[m.regex]
	if m.regex == "" || re == nil || len(re.topics) == 0 {
		return m.topics
	}
	all := append(slices.Clone(m.topics), re.topics...)
	slices.Sort(all)
	return slices.Compact(all)
}

// isSubscribed reports whether any member subscribes to a topic.
func (s *subscriptions) isSubscribed(topic string) bool {
	for _, m := range s.members.byID {
		if _, found := slices.BinarySearch(s.topicsOf(m), topic); found {
			return true
		}
	}
	return false
}

// refresh resolves the subscriptions against the current image. It reports whether the group epoch must be bumped
// because the members or the subscribed topics changed.
func (s *subscriptions) refresh(changed bool) (bump bool) {
	if !changed && s.imageVersion == s.image.version {
		return false
	}
	s.imageVersion = s.image.version
	s.dropRegexes()
	for _, text := range slices.Sorted(maps.Keys(s.regexes)) {
		s.resolve(text, s.regexes[text])
	}
	names := map[string]bool{}
	for _, m := range s.members.byID {
		for _, name := range s.topicsOf(m) {
			names[name] = true
		}
	}
	hash := s.image.hash(slices.Sorted(maps.Keys(names)))
	if hash == s.hash && !changed {
		return false
	}
	s.hash = hash
	return true
}
