package gen

import (
	"math/rand/v2"
	"sync"
)

// corpus is text from which values and their padding are sliced. It needs no escaping in JSON, and is never modified.
type corpus []byte

// corpusBytes is several times the default batch, so that a codec finds few slices that overlap within a batch.
const corpusBytes = 4 << 20

// All generators share these corpora, whatever their seeds.
var (
	words = sync.OnceValue(func() corpus {
		rng, text := rand.New(rand.NewPCG(1, 1)), make(corpus, 0, corpusBytes+16)
		for len(text) < corpusBytes {
			text = append(append(text, vocabulary[rng.IntN(len(vocabulary))]...), ' ')
		}
		return text
	})
	letters = sync.OnceValue(func() corpus {
		rng, text := rand.New(rand.NewPCG(1, 1)), make(corpus, corpusBytes)
		for i := range text {
			text[i] = 'A' + byte(rng.IntN(26))
		}
		return text
	})
)

// appendSlice appends n bytes from a random place.
func (c corpus) appendSlice(dst []byte, rng *rand.Rand, n int) []byte {
	at := rng.IntN(len(c))
	for n > 0 {
		piece := c[at:min(at+n, len(c))]
		dst, n, at = append(dst, piece...), n-len(piece), 0
	}
	return dst
}

// prose is a slice of a corpus.
type prose struct {
	sizes  *sizes
	corpus corpus
}

func (p *prose) append(g *Values, dst []byte) []byte {
	return p.corpus.appendSlice(dst, g.rng, p.sizes.draw(g.rng))
}

// vocabulary is the common English words of gen.text.
var vocabulary = []string{
	"the", "of", "and", "to", "in", "that", "is", "was", "for", "on", "are", "with", "as", "his", "they", "at", "be", "this",
	"from", "have", "or", "by", "one", "had", "not", "but", "what", "all", "were", "when", "we", "there", "can", "an", "your",
	"which", "their", "said", "if", "do", "will", "each", "about", "how", "up", "out", "them", "then", "she", "many", "some",
	"these", "would", "other", "into", "has", "more", "two", "like", "him", "see", "time", "could", "make", "than", "first",
	"been", "its", "who", "now", "people", "over", "did", "down", "only", "way", "find", "use", "may", "water", "long",
	"little", "very", "after", "words", "called", "just", "where", "most", "know", "order", "payment", "customer", "account",
	"delivery", "street", "number", "country", "message", "system", "morning", "evening", "between", "thousand", "question",
}
