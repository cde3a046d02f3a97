package gen

import (
	"fmt"
	"math"
	"math/bits"
	"math/rand/v2"
	"strconv"

	"github.com/streambus/streambus/loadscript/internal/plan"
)

// Keys chooses record keys. It is not safe for concurrent use: one per worker.
type Keys struct {
	kind    string
	format  string
	n       uint64
	counter uint64
	step    uint64
	hot     uint64 // number of hot keys
	share   float64
	values  *Values // nil unless keys come from a generator
	zipf    *zipf
	mix     scramble
	rng     *rand.Rand
}

// NewKeys returns the key generator of one worker. round_robin and sequential keys are interleaved, so the workers
// together cover all of them.
func NewKeys(k plan.Key, seed uint64, worker, workers int) (*Keys, error) {
	return newKeys(k, seed, worker, workers, nil)
}

// newKeys is NewKeys for a key that shares values with the rest of its record, unless record is nil.
func newKeys(k plan.Key, seed uint64, worker, workers int, record *scope) (*Keys, error) {
	g := &Keys{
		kind:    k.Kind,
		format:  k.Format,
		n:       uint64(max(k.N, 0)),
		counter: uint64(worker),
		step:    uint64(max(workers, 1)),
		rng:     rand.New(rand.NewPCG(seed, 0xa0761d6478bd642f^uint64(worker))),
	}
	if worker < 0 { // see ProbeWorker
		g.step = -g.step
	}
	if k.Kind != "sequential" {
		g.n = max(g.n, 1)
	}
	switch k.Kind {
	case "", "none", "sequential", "round_robin", "uniform":
	case "generated":
		var err error // the seed is salted, so that random keys are independent of the values
		if g.values, err = newValues(*k.Value, newCompiler(seed^0x8ebc6af09c88c6e3, worker, workers, record)); err != nil {
			return nil, err
		}
	case "zipf":
		if k.S <= 0 || math.IsNaN(k.S) {
			return nil, fmt.Errorf("gen: zipf exponent %v is not above 0", k.S)
		}
		g.zipf, g.mix = newZipf(g.n, k.S), newScramble(g.n)
	case "hot":
		g.hot = min(max(uint64(float64(g.n)*k.Hot+0.5), 1), g.n)
		g.share, g.mix = k.Share, newScramble(g.n)
	default:
		return nil, fmt.Errorf("gen: unknown kind of key %q", k.Kind)
	}
	return g, nil
}

// keyPrefix precedes the number of a key in the text format.
const keyPrefix = "key-"

// MaxKeySize is the length in bytes of the longest numbered key. Other keys can be longer.
const MaxKeySize = 24

// Append appends the next key to dst (a number in the plan's format or a generated value) and returns
// it; ok is false for records without key. nowNs is the Unix time for gen.now().
func (g *Keys) Append(dst []byte, nowNs int64) (key []byte, ok bool) {
	if g.kind == "" || g.kind == "none" {
		return dst, false
	}
	if g.values != nil {
		dst = g.values.Append(dst, nowNs)
		return dst, !g.values.Null()
	}
	switch g.format {
	case "decimal":
		return strconv.AppendInt(dst, int64(g.next(g.rng)), 10), true
	case "int32":
		return appendBigEndian(dst, g.next(g.rng), 4), true
	case "int64":
		return appendBigEndian(dst, g.next(g.rng), 8), true
	}
	return strconv.AppendUint(append(dst, keyPrefix...), g.next(g.rng), 10), true
}

// Generator returns the generator of the keys, or nil if they come from a key distribution.
func (g *Keys) Generator() *Values { return g.values }

// next returns the next key number in [0, n). Sequential keys are unbounded if n is 0.
func (g *Keys) next(rng *rand.Rand) uint64 {
	switch g.kind {
	case "sequential", "round_robin":
		i := g.counter
		g.counter += g.step
		if g.n > 0 {
			i %= g.n
		}
		return i
	case "uniform":
		return rng.Uint64N(g.n)
	case "zipf":
		return g.mix.of(g.zipf.draw(rng))
	default: // hot
		if g.hot == g.n || rng.Float64() < g.share {
			return g.mix.of(rng.Uint64N(g.hot))
		}
		return g.mix.of(g.hot + rng.Uint64N(g.n-g.hot))
	}
}

// numberedKey is a key distribution inside a generator. It draws from the generator's random source, so that it can be
// shared like any other value.
type numberedKey struct {
	keys   *Keys
	prefix string
}

func (c compiler) numberedKey(v plan.Value) (part, error) {
	if v.Key == nil {
		return nil, errKind(v.Kind)
	}
	keys, err := NewKeys(*v.Key, 0, int(c.worker), int(c.workers))
	if err != nil {
		return nil, err
	}
	if c.backwards {
		keys.counter, keys.step = lastOfSequence(0)-c.worker, -c.workers
	}
	if v.Is(plan.Textual) {
		return numberedKey{keys, keyPrefix}, nil
	}
	return numberedKey{keys, ""}, nil
}

func (p numberedKey) append(g *Values, dst []byte) []byte {
	return strconv.AppendUint(append(dst, p.prefix...), p.keys.next(g.rng), 10)
}

// zipf draws ranks in [0, n) with P(rank r) proportional to (r+1)^-s, for any s > 0, in constant time and without a
// table: rejection-inversion after Hörmann and Derflinger, "Rejection-inversion to generate variates from monotone
// discrete distributions" (1996). math/rand's Zipf needs s > 1, and YCSB's customary 0.99 is below that.
type zipf struct {
	n, s           float64
	hX1, hN, limit float64
}

func newZipf(n uint64, s float64) *zipf {
	z := &zipf{n: float64(n), s: s}
	z.hX1 = z.integral(1.5) - 1
	z.hN = z.integral(z.n + 0.5)
	z.limit = 2 - z.inverse(z.integral(2.5)-z.density(2))
	return z
}

func (z *zipf) draw(rng *rand.Rand) uint64 {
	for {
		u := z.hN + rng.Float64()*(z.hX1-z.hN)
		x := z.inverse(u)
		k := min(max(math.Floor(x+0.5), 1), z.n)
		if k-x <= z.limit || u >= z.integral(k+0.5)-z.density(k) {
			return uint64(k) - 1
		}
	}
}

func (z *zipf) density(x float64) float64 { return math.Exp(-z.s * math.Log(x)) }

// integral is the antiderivative of density: (x^(1-s) - 1) / (1-s), or log x for s = 1, computed without cancellation.
func (z *zipf) integral(x float64) float64 {
	logX := math.Log(x)
	return expm1Over((1-z.s)*logX) * logX
}

func (z *zipf) inverse(x float64) float64 {
	t := max(x*(1-z.s), -1)
	return math.Exp(log1pOver(t) * x)
}

// log1pOver is log(1+x)/x, and its limit at 0.
func log1pOver(x float64) float64 {
	if math.Abs(x) > 1e-8 {
		return math.Log1p(x) / x
	}
	return 1 - x*(0.5-x*(1.0/3-0.25*x))
}

// expm1Over is (e^x - 1)/x, and its limit at 0.
func expm1Over(x float64) float64 {
	if math.Abs(x) > 1e-8 {
		return math.Expm1(x) / x
	}
	return 1 + x*0.5*(1+x/3*(1+0.25*x))
}

// scramble is a fixed permutation of [0, n) that keeps popular ranks from mapping to adjacent keys. It cycle-walks a
// permutation of the next power of two, which takes few steps on average.
type scramble struct {
	n, mask uint64
	shift   int
}

func newScramble(n uint64) scramble {
	width := max(bits.Len64(n-1), 1)
	return scramble{n: n, mask: 1<<width - 1, shift: max(width/2, 1)}
}

func (s scramble) of(x uint64) uint64 {
	for {
		// Each line is a bijection on [0, 2^width): odd multiplication, and xor with a right shift.
		x = (x*0x9e3779b97f4a7c15 + 0x5851f42d4c957f2d) & s.mask
		x ^= x >> s.shift
		x = (x * 0xd6e8feb86659fd93) & s.mask
		x ^= x >> s.shift
		if x < s.n {
			return x
		}
	}
}
