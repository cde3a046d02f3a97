package config

import (
	"math"
	"slices"
	"strconv"
	"strings"
)

// Origin is the source of a value, with its number in DescribeConfigs (KIP-226).
type Origin int8

// The origins.
const (
	FromTopic   Origin = 1
	FromBroker  Origin = 2 // dynamic, for this broker
	FromCluster Origin = 3 // dynamic, cluster-wide
	FromStatic  Origin = 4 // static configuration
	FromDefault Origin = 5
	FromGroup   Origin = 8
)

// Synonym is one candidate for a setting's value.
type Synonym struct {
	Name   string
	Value  *string // nil if sensitive, unset or too long
	Origin Origin
}

// Entry is one setting in a DescribeConfigs response.
type Entry struct {
	*Def
	Value    *string // as in Synonym
	Origin   Origin
	ReadOnly bool
	Synonyms []Synonym // in order of precedence; the first is the effective value
}

// WireType returns the setting's type in DescribeConfigs (KIP-569).
func (d *Def) WireType() int8 {
	if d.Sensitive {
		return 9 // PASSWORD
	}
	return [...]int8{String: 2, Int: 3, Long: 5, Bool: 1, List: 7, Double: 6, Short: 4, Class: 8}[d.Kind]
}

// Documentation returns the setting's documentation in DescribeConfigs.
func (d *Def) Documentation() string {
	if d.NoEffect != "" {
		return d.Doc + " It has no effect here: " + d.NoEffect + "."
	}
	return d.Doc
}

// maxValueBytes is the longest value that the protocol can encode.
const maxValueBytes = math.MaxInt16

// wireValue returns a value for DescribeConfigs, or nil if it is sensitive (C4) or unset. An overlong value is also nil
// rather than truncated, because a client might write the truncated value back.
func (d *Def) wireValue(raw string) *string {
	if d.Sensitive || d.Nullable && raw == "" || len(raw) > maxValueBytes {
		return nil
	}
	return &raw
}

// Describe lists the named broker settings, or all of them, sorted by name.
func (v *View) Describe(names []string) []Entry {
	out := entries(Defs, names, func(d *Def) Entry {
		return entryOf(d.under(v.static.tiered), v.chain(d), !d.Dynamic)
	})
	return append(out, v.describePerListener(names)...)
}

// describePerListener lists the per-listener settings.
func (v *View) describePerListener(names []string) []Entry {
	var own []Def
	values := map[string]Value{}
	for listener, keys := range v.static.named {
		for key, x := range keys {
			if d, _ := defOfListener(key); d != nil {
				of := *d
				of.Name, of.Dynamic = listenerPrefix+strings.ToLower(listener)+"."+key, false
				own, values[of.Name] = append(own, of), x
			}
		}
	}
	return entries(own, names, func(d *Def) Entry {
		return entryOf(d, []Synonym{{d.Name, d.wireValue(values[d.Name].Raw), FromStatic}}, true)
	})
}

// DescribeCluster lists the cluster-wide dynamic settings; the restored ones only if they are named.
func (v *View) DescribeCluster(names []string) []Entry {
	return slices.DeleteFunc(describeDynamic(v.cluster, FromCluster, names), func(e Entry) bool {
		return e.Origin != FromCluster && len(names) == 0
	})
}

// DescribeOther lists the dynamic settings of another broker, whose static configuration is unknown here.
func (v *View) DescribeOther(set map[string]string, names []string) []Entry {
	own, _ := parseAll(set, dynamicBroker, nil)
	return describeDynamic(own, FromBroker, names)
}

func describeDynamic(set map[string]Value, from Origin, names []string) []Entry {
	return entries(Defs, names, func(d *Def) Entry {
		x, ok := set[d.Name]
		if !ok {
			return Entry{}
		}
		e := entryOf(d, []Synonym{d.dynamicSynonym(x, from)}, false)
		e.Value = e.Synonyms[0].Value // Kafka shows these as they were typed
		return e
	})
}

// DescribeTopic lists the settings of a topic whose overrides are set.
func (v *View) DescribeTopic(set map[string]string, names []string) []Entry {
	return v.describe(TopicDefs, FromTopic, set, names)
}

// DescribeGroup lists the settings of a group.
func (v *View) DescribeGroup(set map[string]string, names []string) []Entry {
	return v.describe(GroupDefs, FromGroup, set, names)
}

func (v *View) describe(table []Def, own Origin, set map[string]string, names []string) []Entry {
	return entries(table, names, func(d *Def) Entry {
		d = d.under(v.static.tiered)
		var chain []Synonym
		if raw, ok := set[d.Name]; ok {
			chain = append(chain, Synonym{d.Name, d.wireValue(raw), own})
		}
		if d.Broker != "" {
			chain = append(chain, v.chain(Find(d.Broker))...)
		} else {
			chain = append(chain, Synonym{d.Name, d.wireValue(d.Default), FromDefault})
		}
		return entryOf(d, chain, false)
	})
}

// chain returns the synonyms of a broker setting, in order of precedence.
func (v *View) chain(d *Def) (out []Synonym) {
	if x, ok := v.broker[d.Name]; ok {
		out = append(out, Synonym{d.Name, d.wireValue(x.Raw), FromBroker})
	}
	if x, ok := v.cluster[d.Name]; ok {
		out = append(out, d.dynamicSynonym(x, FromCluster))
	}
	if x := v.static.Value(d.Name); x.Source != Default {
		out = append(out, Synonym{d.Name, d.wireValue(x.Raw), FromStatic})
	}
	return append(out, Synonym{d.Name, d.wireValue(d.under(v.static.tiered).Default), FromDefault})
}

func (d *Def) dynamicSynonym(x Value, from Origin) Synonym {
	if x.Source == restoredCluster {
		return Synonym{RestoredPrefix + d.Name, d.wireValue(x.Raw), FromStatic}
	}
	return Synonym{d.Name, d.wireValue(x.Raw), from}
}

// entryOf returns the zero Entry for a setting that is not described.
func entryOf(d *Def, chain []Synonym, readOnly bool) Entry {
	e := Entry{Def: d, Value: d.canonical(chain[0].Value), Origin: chain[0].Origin, ReadOnly: readOnly, Synonyms: chain}
	if e.Origin == FromDefault && d.WhileUnset == Omit {
		return Entry{}
	}
	if e.Origin == FromDefault && d.WhileUnset == ShowNull {
		e.Value, e.Synonyms = nil, nil
		return e
	}
	if last := len(chain) - 1; d.Nullable && d.Default == "" && chain[last].Origin == FromDefault {
		e.Synonyms = chain[:last] // a null default is not listed
	}
	return e
}

func entries(table []Def, names []string, f func(*Def) Entry) []Entry {
	out := make([]Entry, 0, len(table))
	for _, d := range sorted(table) {
		if len(names) == 0 || slices.Contains(names, d.Name) {
			if e := f(d); e.Def != nil {
				out = append(out, e)
			}
		}
	}
	return out
}

// canonical spells a value as Kafka describes it.
func (d *Def) canonical(raw *string) *string {
	if raw == nil || *raw == "" {
		return raw
	}
	v, problem := d.parse(*raw, "")
	if problem != "" {
		return raw
	}
	switch d.Kind {
	case Int, Long, Short:
		return new(strconv.FormatInt(v.Num, 10))
	case Bool:
		return new(strconv.FormatBool(v.On))
	case List:
		return new(strings.Join(v.Items, ","))
	case Double:
		return new(javaDouble(v.Real))
	}
	return raw
}

// javaDouble formats a finite number as Java's Double.toString does.
func javaDouble(f float64) string {
	digits, exponent := strconv.FormatFloat(f, 'f', -1, 64), ""
	if size := math.Abs(f); size != 0 && (size < 1e-3 || size >= 1e7) {
		digits, exponent, _ = strings.Cut(strconv.FormatFloat(f, 'E', -1, 64), "E")
		n, _ := strconv.Atoi(exponent)
		exponent = "E" + strconv.Itoa(n)
	}
	if !strings.Contains(digits, ".") {
		digits += ".0"
	}
	return digits + exponent
}
