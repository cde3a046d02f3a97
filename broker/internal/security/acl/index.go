package acl

import (
	"iter"
	"net/netip"
	"slices"

	"github.com/streambus/streambus/broker/internal/base/immutable"
)

// Index is an immutable set of rules, arranged for authorization. Adding or removing a rule costs O(log n). The zero
// value is empty.
type Index struct {
	size        int
	byPrincipal immutable.Map[string, immutable.Map[Rule, struct{}]]
	masks       immutable.Map[scope, *masksByName]
	networks    networks
	resources   resources
}

// scope selects the rules of one principal, network and resource type. The zero network is the wildcard host.
type scope struct {
	principal string
	network   netip.Prefix
	kind      Type
}

// Len returns the number of rules.
func (x Index) Len() int { return x.size }

// Has reports whether the index holds a rule.
func (x Index) Has(r Rule) bool {
	_, ok := x.byPrincipal.Get(r.Principal).Lookup(r)
	return ok
}

// All iterates over the rules in no particular order.
func (x Index) All() iter.Seq[Rule] {
	return func(yield func(Rule) bool) {
		for rules := range x.byPrincipal.Values() {
			for r := range rules.Keys() {
				if !yield(r) {
					return
				}
			}
		}
	}
}

// Find returns the rules that match a filter, in the order of Compare.
func (x Index) Find(f Filter) (found []Rule) {
	candidates := x.All()
	if r, one := f.Exact(); one {
		if x.Has(r) {
			return []Rule{r}
		}
		return nil
	} else if f.Principal != nil {
		candidates = x.byPrincipal.Get(*f.Principal).Keys()
	}
	for r := range candidates {
		if f.Matches(r) {
			found = append(found, r)
		}
	}
	slices.SortFunc(found, Compare)
	return found
}

// With returns an index that holds r.
func (x Index) With(r Rule) Index {
	if x.Has(r) {
		return x
	}
	x.byPrincipal = x.byPrincipal.With(r.Principal, x.byPrincipal.Get(r.Principal).With(r, struct{}{}))
	return x.count(r, 1)
}

// Without returns an index that lacks r.
func (x Index) Without(r Rule) Index {
	if !x.Has(r) {
		return x
	}
	if rest := x.byPrincipal.Get(r.Principal).Without(r); rest.Len() > 0 {
		x.byPrincipal = x.byPrincipal.With(r.Principal, rest)
	} else {
		x.byPrincipal = x.byPrincipal.Without(r.Principal)
	}
	return x.count(r, -1)
}

func (x Index) count(r Rule, delta int) Index {
	x.size += delta
	network, isNetwork := parseHost(r.Host)
	if isNetwork {
		x.networks = networks{x.networks.count(network, network.Bits(), delta)}
	} else {
		network = netip.Prefix{}
	}
	if at := (scope{r.Principal, network, r.Type}); isNetwork || r.Host == Wildcard { // a host name covers no client
		if names := x.masks.Get(at).count(r, delta); names != nil {
			x.masks = x.masks.With(at, names)
		} else {
			x.masks = x.masks.Without(at)
		}
	}
	length := 0
	if r.Pattern == Prefixed {
		length = len(r.Name)
	}
	x.resources = resources{x.resources.count(resource{r.Type, r.Pattern == Prefixed, r.Name}, length, delta)}
	return x
}

// prefixes counts the rules that name each prefix. A search tries one key for each length that occurs.
type prefixes[K comparable] struct {
	rules immutable.Map[K, int]
	prefixLengths
}

func (p prefixes[K]) count(key K, length, delta int) prefixes[K] {
	return prefixes[K]{add(p.rules, key, delta), p.countLength(length, delta)}
}

// prefixLengths counts the rules of each prefix length.
type prefixLengths struct {
	byLength immutable.Map[int, int]
	lengths  []int // the keys of byLength, ascending
}

func (p prefixLengths) countLength(length, delta int) prefixLengths {
	if p.byLength = add(p.byLength, length, delta); p.byLength.Len() != len(p.lengths) {
		p.lengths = slices.Sorted(p.byLength.Keys())
	}
	return p
}

// add changes a count, and removes one that reaches zero.
func add[K comparable](counts immutable.Map[K, int], key K, delta int) immutable.Map[K, int] {
	if n := counts.Get(key) + delta; n > 0 {
		return counts.With(key, n)
	}
	return counts.Without(key)
}

// networks is the set of addresses and ranges that rules name.
type networks struct{ prefixes[netip.Prefix] }

// narrowest returns the longest prefix that contains a client, or the zero Prefix. Prefixes nest, so the same rules
// apply to all clients with the same result.
func (n networks) narrowest(client netip.Addr) netip.Prefix {
	client = client.Unmap()
	for _, bits := range slices.Backward(n.lengths) {
		if network, err := client.Prefix(bits); err == nil && n.rules.Get(network) > 0 {
			return network
		}
	}
	return netip.Prefix{}
}

// containing returns the zero Prefix, and the networks that rules name and that contain inner.
func (n networks) containing(inner netip.Prefix) []netip.Prefix {
	all := []netip.Prefix{{}}
	for _, bits := range n.lengths {
		if network, err := inner.Addr().Prefix(bits); err == nil && bits <= inner.Bits() && n.rules.Get(network) > 0 {
			all = append(all, network)
		}
	}
	return all
}

type resource struct {
	kind     Type
	prefixed bool
	name     string
}

// resources is the set of resource patterns that rules name. Literal names count as length 0.
type resources struct{ prefixes[resource] }

// covers reports whether any rule applies to a resource.
func (r *resources) covers(t Type, name string) bool {
	if r.rules.Get(resource{t, false, name}) > 0 || r.rules.Get(resource{t, false, Wildcard}) > 0 {
		return true
	}
	for _, length := range r.lengths {
		if length > len(name) {
			break
		}
		if r.rules.Get(resource{t, true, name[:length]}) > 0 {
			return true
		}
	}
	return false
}
