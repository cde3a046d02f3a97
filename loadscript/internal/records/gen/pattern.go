package gen

import (
	"math/rand/v2"
	"regexp/syntax"
	"unicode/utf8"
)

// pattern generates JSON strings that match a regular expression. It ignores assertions such as \b, so a caller that
// must be sure checks the result.
type pattern struct {
	re       *syntax.Regexp
	min, max int // characters

	text    []byte
	stretch int // repetitions still to add to the least number; -1: a few at random
}

func compilePattern(expression string, least, most int) (*pattern, error) {
	re, err := syntax.Parse(expression, syntax.Perl)
	if err != nil {
		return nil, err
	}
	narrow(re)
	return &pattern{re: re, min: least, max: most}, nil
}

// narrow restricts each character class to its letters and digits or, if it has none, to printable characters.
func narrow(re *syntax.Regexp) {
	for _, sub := range re.Sub {
		narrow(sub)
	}
	if re.Op == syntax.OpAnyChar || re.Op == syntax.OpAnyCharNotNL {
		re.Op, re.Rune = syntax.OpCharClass, []rune{'a', 'z'}
	}
	if re.Op != syntax.OpCharClass {
		return
	}
	// From here on, Rune lists characters rather than ranges.
	ranges := re.Rune
	re.Rune = nil
	for _, preferred := range [][]rune{{'0', '9', 'A', 'Z', 'a', 'z'}, {' ', '~'}, {0xa1, 0xd7ff}, {0, utf8.MaxRune}} {
		for i := 0; i < len(ranges); i += 2 {
			for j := 0; j < len(preferred); j += 2 {
				for r := max(ranges[i], preferred[j]); r <= min(ranges[i+1], preferred[j+1]) && len(re.Rune) < 100; r++ {
					re.Rune = append(re.Rune, r)
				}
			}
		}
		if len(re.Rune) > 0 {
			return
		}
	}
}

// maxPatternText stops nested repetitions, whose lengths multiply.
const maxPatternText = 1 << 20

func (p *pattern) append(g *Values, dst []byte) []byte {
	n := p.generate(g.rng, -1)
	if n < p.min || n > p.max {
		n = p.generate(g.rng, 0)
	}
	if n < p.min {
		n = p.generate(g.rng, p.min-n)
	}
	for ; n < p.min; n++ { // a pattern without anchors allows more text
		p.text = append(p.text, 'x')
	}
	return appendString(dst, p.text)
}

// generate fills p.text, and returns its number of characters.
func (p *pattern) generate(rng *rand.Rand, stretch int) int {
	p.text, p.stretch = p.text[:0], stretch
	p.walk(rng, p.re)
	return utf8.RuneCount(p.text)
}

func (p *pattern) walk(rng *rand.Rand, re *syntax.Regexp) {
	switch re.Op {
	case syntax.OpLiteral:
		for _, r := range re.Rune {
			p.text = utf8.AppendRune(p.text, r)
		}
	case syntax.OpCharClass:
		if len(re.Rune) > 0 {
			p.text = utf8.AppendRune(p.text, re.Rune[rng.IntN(len(re.Rune))])
		}
	case syntax.OpAlternate:
		p.walk(rng, re.Sub[rng.IntN(len(re.Sub))])
	case syntax.OpConcat, syntax.OpCapture:
		for _, sub := range re.Sub {
			p.walk(rng, sub)
		}
	case syntax.OpQuest:
		p.repeat(rng, re.Sub[0], 0, 1)
	case syntax.OpStar:
		p.repeat(rng, re.Sub[0], 0, -1)
	case syntax.OpPlus:
		p.repeat(rng, re.Sub[0], 1, -1)
	case syntax.OpRepeat:
		p.repeat(rng, re.Sub[0], re.Min, re.Max)
	}
}

// repeat generates re from least to most times; -1 is no limit.
func (p *pattern) repeat(rng *rand.Rand, re *syntax.Regexp, least, most int) {
	room := most - least
	if most < 0 {
		room = maxPatternText
	}
	more := 0
	switch {
	case p.stretch >= 0:
		more = min(p.stretch, room)
		p.stretch -= more
	case re.Op == syntax.OpCharClass:
		more = rng.IntN(min(room, 8) + 1)
	default:
		more = rng.IntN(min(room, 2) + 1)
	}
	for i := 0; i < least+more && len(p.text) < maxPatternText; i++ {
		p.walk(rng, re)
	}
}
