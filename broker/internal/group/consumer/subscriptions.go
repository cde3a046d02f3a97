package consumer

import (
	"fmt"
	"maps"
	"regexp"
	"slices"

	"github.com/streambus/streambus/broker/internal/group/record"
)

// maxRegex bounds the length of a regular expression in bytes: Go's engine is RE2, so matching takes time linear in the name, but the program
// grows with the expression.
const maxRegex = 1024

// regex is a regular expression that members subscribe by, and the topics it stood for when it was held against an image.
type regex struct {
	re     *regexp.Regexp
	topics []string // sorted
	at     int64    // version of the image; 0: not held against one yet
	by     string   // the member as which it is held against one: what others may not know of they get, too, as in Kafka. "": not known since a restart
	sight  Sight    // of that one, when it was last heard of
}

// subscriptions is what the members of a group read: topics that they name, and those that their regular expressions stand for.
type subscriptions struct {
	*step
	members *roster
	regexes map[string]*regex
	hash    int64 // of the topics subscribed to when the group epoch was bumped last
	seen    int64 // version of the image that the hash and the regexes were held against; 0 is none
}

// compile reads the expression of a heartbeat; nil where there is none, or it is known. The whole name must match, as in Kafka.
// Errors: ErrInvalidRegex.
func (s *subscriptions) compile(e Heartbeat) (*regex, error) {
	if e.Regex == nil || *e.Regex == "" || s.regexes[*e.Regex] != nil {
		return nil, nil
	}
	return compileRegex(*e.Regex)
}

func compileRegex(text string) (*regex, error) {
	if len(text) > maxRegex {
		return nil, fmt.Errorf("%w: %d bytes, the most is %d", ErrInvalidRegex, len(text), maxRegex)
	}
	if _, err := regexp.Compile(text); err != nil { // alone: it must not close the group below
		return nil, fmt.Errorf("%w: %q: %w", ErrInvalidRegex, text, err)
	}
	re, err := regexp.Compile("^(?:" + text + ")$")
	if err != nil {
		return nil, fmt.Errorf("%w: %q: %w", ErrInvalidRegex, text, err)
	}
	return &regex{re: re}, nil
}

// add takes a compiled expression in.
func (s *subscriptions) add(text string, re *regex) { s.regexes[text], s.seen = re, 0 }

// look has a member's regular expression stand for what it may know of, unless another member's does.
func (s *subscriptions) look(m *Member, sight Sight) {
	re := s.regexes[m.regex]
	if m.regex == "" || re == nil {
		return
	}
	if other := s.members.byID[re.by]; other != nil && other != m && other.regex == m.regex {
		return
	}
	if re.by == "" {
		s.seen = 0
	}
	if re.sight != sight {
		s.seen = 0
		if re.at > 0 {
			re.at = -1
		}
	}
	re.by, re.sight = m.id, sight
}

// resolve holds a regular expression against the image.
func (s *subscriptions) resolve(text string, re *regex) {
	if re.at == s.image.version || re.by == "" {
		return
	}
	var topics []string
	for name := range s.image.byName.Keys() {
		if re.re.MatchString(name) && (re.sight == nil || re.sight.Sees(name)) {
			topics = append(topics, name)
		}
	}
	slices.Sort(topics)
	first := re.at == 0
	re.at = s.image.version
	if first || !slices.Equal(topics, re.topics) {
		re.topics = topics
		s.emit(record.Regex, text, &record.RegexValue{Topics: topics, Version: re.at, AtMs: s.now.UnixMilli()})
	}
}

// dropRegexes forgets the regular expressions that nobody subscribes by any more.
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

// of is what a member reads: names, sorted, each once. Whether they exist is another matter.
func (s *subscriptions) of(m *Member) []string {
	re := s.regexes[m.regex]
	if m.regex == "" || re == nil || len(re.topics) == 0 {
		return m.topics
	}
	all := append(slices.Clone(m.topics), re.topics...)
	slices.Sort(all)
	return slices.Compact(all)
}

// reads says whether a member subscribes to a topic.
func (s *subscriptions) reads(topic string) bool {
	for _, m := range s.members.byID {
		if _, found := slices.BinarySearch(s.of(m), topic); found {
			return true
		}
	}
	return false
}

// refresh holds all against the topics that there are. It says whether the group epoch must be bumped: members have changed, or what exists of
// what they read has.
func (s *subscriptions) refresh(changed bool) (bump bool) {
	if !changed && s.seen == s.image.version {
		return false
	}
	s.seen = s.image.version
	s.dropRegexes()
	for _, text := range slices.Sorted(maps.Keys(s.regexes)) {
		s.resolve(text, s.regexes[text])
	}
	names := map[string]bool{}
	for _, m := range s.members.byID {
		for _, name := range s.of(m) {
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
