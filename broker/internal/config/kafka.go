package config

import (
	_ "embed" // for the two tables
	"fmt"
	"math"
	"strconv"
	"strings"
)

// kafkaTSV lists Kafka's broker settings, as broker/clients/java/Settings.java prints them, one per line:
//
//	name  type  importance  read-only|per-broker|cluster-wide  default (or null)  limits (LO..HI, WORD|WORD)
//
//go:embed kafka.tsv
var kafkaTSV string

// noEffectText lists the settings without effect, grouped by reason.
//
//go:embed noeffect.txt
var noEffectText string

// unused are Kafka's settings without effect. ignoredKeys maps keys that Kafka 4 does not document to the reason for
// ignoring them.
var unused, ignoredKeys = readNoEffect()

func readNoEffect() (defs []Def, passed map[string]string) {
	facts := map[string]Def{}
	for line := range strings.Lines(kafkaTSV) {
		d := parseKafkaDef(strings.Split(strings.TrimSuffix(line, "\n"), "\t"))
		facts[d.Name] = d
	}
	for _, name := range []string{"follower.replication.throttled.rate", "leader.replication.throttled.rate",
		"replica.alter.log.dirs.io.max.bytes.per.second"} {
		// Kafka defines these three separately, because they can only be set dynamically.
		facts[name] = Def{Name: name, Kind: Long, Default: strconv.FormatInt(maxInt64, 10), Hi: maxInt64, Dynamic: true, WhileUnset: Omit}
	}
	passed = map[string]string{}
	why, known, refused := "", true, false
	for line := range strings.Lines(noEffectText) {
		line = strings.TrimSpace(line)
		name, doc, _ := strings.Cut(line, " ")
		switch {
		case line == "" || name == "#":
		case name == "==" || name == "=!" || name == "===":
			why, known, refused = doc, name != "===", name == "=!"
		case !known:
			passed[name] = why
		default:
			d, ok := facts[name]
			if find(own, name) != nil {
				continue
			}
			if !ok {
				panic("config: noeffect.txt has " + name + ", which kafka.tsv lacks")
			}
			d.Doc, d.NoEffect = strings.TrimSpace(doc), why
			if refused {
				d.Check = only(d.Default, why+": remove the setting")
			}
			defs = append(defs, d)
		}
	}
	return defs, passed
}

// parseKafkaDef parses the columns of a line of kafkaTSV.
func parseKafkaDef(f []string) Def {
	if len(f) != 6 {
		panic(fmt.Sprintf("config: kafka.tsv: %q must have 6 columns", f))
	}
	kinds := map[string]Kind{"string": String, "int": Int, "long": Long, "boolean": Bool, "list": List, "double": Double,
		"short": Short, "class": Class, "password": String}
	d := Def{
		Name: f[0], Kind: kinds[f[1]], Sensitive: f[1] == "password",
		Importance: map[string]Importance{"high": High, "medium": Medium, "low": Low}[f[2]],
		Dynamic:    f[3] != "read-only", PerBroker: f[3] == "per-broker", Default: f[4],
	}
	if d.Default == "null" {
		d.Default, d.Nullable = "", true
	}
	if lo, hi, ok := strings.Cut(f[5], ".."); ok && d.Kind != Double {
		d.Lo, d.Hi = bound(lo, math.MinInt64), bound(hi, map[Kind]int64{Int: maxInt32, Short: math.MaxInt16, Long: maxInt64}[d.Kind])
	} else if strings.Contains(f[5], "|") {
		d.Check = someOf(strings.Split(f[5], "|")...)
	}
	return d
}

func bound(s string, none int64) int64 {
	if s == "" {
		return none
	}
	n, err := strconv.ParseInt(s, 10, 64)
	if err != nil {
		panic("config: kafka.tsv: " + err.Error())
	}
	return n
}

// ignoreReason returns why an undefined key is still allowed in a configuration, or "" if it is not.
func ignoreReason(key string) string {
	if why := ignoredKeys[key]; why != "" {
		return why
	}
	for i := range len(key) {
		if key[i] == '.' && ignoredKeys[key[:i+1]] != "" {
			return ignoredKeys[key[:i+1]]
		}
	}
	return ""
}
