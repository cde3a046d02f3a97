package consumer

import (
	"fmt"
	"maps"
	"regexp"
	"slices"

	"github.com/streambus/streambus/broker/internal/base/immutable"
	"github.com/streambus/streambus/broker/internal/coordination/group/record"
	"github.com/streambus/streambus/internal/pattern"
)

// regex is a subscribed regular expression and the topics that it last resolved to.
type regex struct {
	re       *regexp.Regexp
	bytes    int64       // estimated memory of re
	topics   []string    // sorted
	matched  []string    // the topics of image that match, whatever the filter allows; sorted
	image    Image       // zero before the first match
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
		return nil, fmt.Errorf("%w: %.200q: %w", ErrInvalidRegex, text, err)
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

// match brings matched up to date. It visits only the topics that have changed since the last call, and reports whether any
// of them matches.
func (re *regex) match(now *Image) (changed bool) {
	for name := range immutable.Changed(re.image.byName, now.byName) {
		if !re.re.MatchString(name) {
			continue
		}
		if _, existed := re.image.Topic(name); !existed {
			re.matched = append(re.matched, name)
		}
		changed = true
	}
	re.image = *now
	if changed {
		re.matched = slices.DeleteFunc(re.matched, func(name string) bool { _, exists := now.Topic(name); return !exists })
		slices.Sort(re.matched)
	}
	return changed
}

// resolve updates the topics of a regular expression for the image and the filter.
func (s *subscriptions) resolve(text string, re *regex) {
	if re.version == s.image.version || re.resolver == "" {
		return
	}
	if !re.match(s.image) && re.version > 0 {
		re.version = s.image.version
		return
	}
	topics := slices.DeleteFunc(slices.Clone(re.matched), func(name string) bool { return re.filter != nil && !re.filter.Allows(name) })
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
		if s.members.regexes[text] == 0 {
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
	for text, re := range s.regexes {
		if _, found := slices.BinarySearch(re.topics, topic); found && s.members.regexes[text] > 0 {
			return true
		}
	}
	return s.members.topics[topic] > 0
}

// refresh resolves the subscriptions against the current image. It reports whether the group epoch must be bumped
// because the members or the subscribed topics changed.
func (s *subscriptions) refresh(changed bool) (bump bool) {
	if !changed && s.imageVersion == s.image.version {
		return false
	}
	s.imageVersion = s.image.version
	s.dropRegexes()
	names := slices.Collect(maps.Keys(s.members.topics))
	for _, text := range slices.Sorted(maps.Keys(s.regexes)) {
		s.resolve(text, s.regexes[text])
		names = append(names, s.regexes[text].topics...)
	}
	slices.Sort(names)
	hash := s.image.hash(slices.Compact(names))
	if hash == s.hash && !changed {
		return false
	}
	s.hash = hash
	return true
}
