package config

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/streambus/streambus/internal/textfile"
)

// Default is the Source of a Value that nobody has set.
const Default = "default"

// Config is a value for every key of the table (C2). It does not change.
type Config struct {
	values    map[string]Value
	listeners []Listener
	servers   []string                    // of the cluster; nil: nobody is to be asked
	clustered bool                        // there are other brokers, or will be
	named     map[string]map[string]Value // of one listener only: by its name, by key
	Warnings  []string                    // for the log
	Idle      []Idle                      // in the order of the sources
}

// Idle is a key that was given and does nothing here.
type Idle struct{ Key, Why, Source string }

// Sources say where values come from. Zero fields are no source.
type Sources struct {
	File    string   // path; YAML or Java's .properties
	Environ []string // as os.Environ gives it; only STREAMBUS_… is looked at
	Set     []string // key=value
	DataDir string   // --data-dir: log.dirs
}

// ErrInvalid is the class of all faults that Load finds in what the user wrote.
var ErrInvalid = errors.New("bad configuration")

// entry is one key as a source gave it, before it is looked up.
type entry struct {
	key, raw, source string
}

// Load reads all sources. The error, if any, is ErrInvalid and names every fault (C3); a file that cannot be read is one.
func Load(s Sources) (*Config, error) {
	l := loader{cfg: &Config{values: make(map[string]Value, len(Defs))}}
	for i := range Defs {
		v, fault := Defs[i].parse(Defs[i].Default, Default)
		if fault != "" {
			panic(fmt.Sprintf("config: default of %s: %s", Defs[i].Name, fault))
		}
		l.cfg.values[Defs[i].Name] = v
	}
	if s.File != "" {
		l.file(s.File)
	}
	l.environ(s.Environ)
	for _, kv := range s.Set {
		key, raw, ok := strings.Cut(kv, "=")
		if !ok {
			word, _, _ := strings.Cut(kv, " ") // what follows may be a secret
			l.fault("--set %s: it must be key=value", word)
			continue
		}
		l.put(entry{strings.TrimSpace(key), raw, "--set"})
	}
	if s.DataDir != "" {
		l.put(entry{"log.dirs", s.DataDir, "--data-dir"})
	}
	l.convert()
	l.cluster()
	l.listeners()
	l.access()
	l.logins()
	l.inapplicable()
	l.faults = append(l.faults, across(l.cfg.Value)...)
	l.cfg.Warnings = append(l.cfg.Warnings, outOfReach(l.cfg)...)
	if e, on, _ := l.cfg.HTTP(); on && !e.Loopback() && l.cfg.Bool("http.pprof.enable") {
		l.fault("http.pprof.enable (%s) needs http.listeners (%s) on loopback, or anybody could read the broker's memory",
			l.cfg.Value("http.pprof.enable").Source, l.cfg.Value("http.listeners").Source)
	}
	for _, x := range l.cfg.Listeners() {
		if e, on, _ := l.cfg.HTTP(); on && e.collides(x.Bind) {
			l.fault("http.listeners (%s) and listener %s (%s) have the same port, %d", l.cfg.Value("http.listeners").Source, x.Name, l.cfg.Value("listeners").Source, e.Port)
		}
	}
	if len(l.faults) > 0 {
		return nil, fmt.Errorf("%w:\n  %s", ErrInvalid, strings.Join(l.faults, "\n  "))
	}
	return l.cfg, nil
}

type loader struct {
	cfg    *Config
	named  []entry // for one listener
	faults []string
}

func (l *loader) fault(format string, args ...any) {
	l.faults = append(l.faults, fmt.Sprintf(format, args...))
}

func (l *loader) file(path string) {
	b, err := textfile.Read(path)
	if errors.Is(err, textfile.ErrEncoding) {
		l.fault("%v", err)
		return
	} else if err != nil {
		l.fault("cannot read the configuration file: %v", err)
		return
	}
	if !isProperties(path, b) {
		entries, faults := readYAML(path, b)
		l.faults = append(l.faults, faults...)
		l.batch(entries, false)
		return
	}
	entries, faults := readProperties(path, b)
	l.faults = append(l.faults, faults...)
	l.batch(entries, true)
}

// batch puts the entries of one file. A key given twice is a fault, but where the last counts, as in Java's files.
func (l *loader) batch(entries []entry, lastCounts bool) {
	seen := map[string]string{}
	for _, e := range entries {
		if first, twice := seen[e.key]; twice && lastCounts {
			l.cfg.Warnings = append(l.cfg.Warnings, fmt.Sprintf("%s: %s was already given at %s; the last one counts", e.source, e.key, first))
		} else if twice {
			l.fault("%s: %s was already given at %s", e.source, e.key, first)
			continue
		}
		seen[e.key] = e.source
		l.put(e)
	}
}

// put looks the key up and parses the value (C1).
func (l *loader) put(e entry) {
	if strings.HasPrefix(e.key, listenerPrefix) {
		l.named = append(l.named, e)
		return
	}
	d := Find(e.key)
	if d == nil {
		if why := passedOver(e.key); why != "" {
			l.cfg.Idle = append(l.cfg.Idle, Idle{e.key, why, e.source})
			return
		}
		l.fault("%s: unknown key %q%s", e.source, e.key, didYouMean(e.key))
		return
	}
	v, fault := d.parse(e.raw, e.source)
	if fault != "" {
		l.fault("%s: %s = %q: %s", e.source, d.Name, d.shown(v.Raw), fault)
		return
	}
	l.cfg.values[d.Name] = v
	if d.Name == "log.dir" {
		l.cfg.values["log.dirs"] = v
	}
	if d.NoEffect != "" && !strings.EqualFold(v.Raw, d.Default) {
		l.cfg.Idle = append(l.cfg.Idle, Idle{d.Name, d.NoEffect, e.source})
	}
}

// convert takes over what was given in another unit, where the key itself was not given.
func (l *loader) convert() {
	for _, u := range units {
		v := l.cfg.values[u.name]
		if v.Source == Default || v.Raw == "" || l.cfg.values[u.key].Source != Default {
			continue
		}
		n := v.Num
		if n > 0 {
			n *= u.factor
		}
		same, fault := Find(u.key).parse(strconv.FormatInt(n, 10), v.Source)
		if fault != "" {
			l.fault("%s: %s = %q (%s in other units): %s", v.Source, u.name, v.Raw, u.key, fault)
		}
		l.cfg.values[u.key] = same
	}
	l.nodeID()
	l.cfg.values["log.dir"], l.cfg.values["broker.id"] = l.cfg.values["log.dirs"], l.cfg.values["node.id"] // consoles look at either
}

// nodeID takes node.id from broker.id, where only that was given. Below 0 it asked older brokers to choose one.
func (l *loader) nodeID() {
	old, now := l.cfg.values["broker.id"], l.cfg.values["node.id"]
	switch {
	case old.Source == Default || old.Num < 0:
	case now.Source == Default:
		l.cfg.values["node.id"] = old
	case old.Num != now.Num:
		l.cfg.Warnings = append(l.cfg.Warnings, fmt.Sprintf("broker.id = %d (%s) does not count: node.id = %d (%s)", old.Num, old.Source, now.Num, now.Source))
	}
}

// across checks what concerns two keys of the broker, and gives the faults.
func across(value func(name string) Value) (faults []string) {
	fault := func(format string, args ...any) { faults = append(faults, fmt.Sprintf(format, args...)) }
	for _, pair := range [][2]string{
		{"group.min.session.timeout.ms", "group.max.session.timeout.ms"},
		{"group.consumer.min.session.timeout.ms", "group.consumer.session.timeout.ms"},
		{"group.consumer.session.timeout.ms", "group.consumer.max.session.timeout.ms"},
		{"group.consumer.min.heartbeat.interval.ms", "group.consumer.heartbeat.interval.ms"},
		{"group.consumer.heartbeat.interval.ms", "group.consumer.max.heartbeat.interval.ms"},
		{"log.cleaner.min.compaction.lag.ms", "log.cleaner.max.compaction.lag.ms"},
	} {
		if lo, hi := value(pair[0]), value(pair[1]); lo.Num > hi.Num {
			fault("%s = %d (%s) is above %s = %d (%s)", pair[0], lo.Num, lo.Source, pair[1], hi.Num, hi.Source)
		}
	}
	return faults
}

// outOfReach says why batches as large as message.max.bytes cannot be taken, where that is so. Kafka takes such settings.
func outOfReach(c *Config) (warnings []string) {
	batch := c.Value("message.max.bytes")
	for key, most := range map[string]int64{
		"socket.request.max.bytes": c.Long("socket.request.max.bytes"), "commit.log.file.bytes": c.Long("commit.log.file.bytes") - 64*kib,
	} {
		if batch.Num > most {
			warnings = append(warnings, fmt.Sprintf("message.max.bytes = %d (%s) is out of reach: %s = %d (%s) leaves room for batches of %d bytes",
				batch.Num, batch.Source, key, c.Long(key), c.Value(key).Source, most))
		}
	}
	slices.Sort(warnings)
	return warnings
}

// Find gives the definition of a key of the broker, or nil.
func Find(name string) *Def { return byName[name] }

var byName = func() map[string]*Def {
	out := make(map[string]*Def, len(Defs))
	for i := range Defs {
		out[Defs[i].Name] = &Defs[i]
	}
	return out
}()

func find(table []Def, name string) *Def {
	for i := range table {
		if table[i].Name == name {
			return &table[i]
		}
	}
	return nil
}

// Value gives the value of a key of the table; asking for another one is a bug and panics.
func (c *Config) Value(name string) Value {
	v, ok := c.values[name]
	if !ok {
		panic("config: no such key: " + name)
	}
	return v
}

// Int is a number's value.
func (c *Config) Int(name string) int { return int(c.Value(name).Num) }

// Long is a number's value.
func (c *Config) Long(name string) int64 { return c.Value(name).Num }

// Bool is a switch's value.
func (c *Config) Bool(name string) bool { return c.Value(name).On }

// HTTP is the endpoint for health and metrics, where there is to be one. chosen says that somebody has set it.
func (c *Config) HTTP() (e Endpoint, on, chosen bool) {
	v := c.Value("http.listeners")
	if len(v.Items) == 0 {
		return e, false, false
	}
	e, _ = ParseEndpoint(v.Items[0])
	return e, true, v.Source != Default
}

// DataDir is the one data directory, "" when none was given.
func (c *Config) DataDir() string {
	if items := c.Value("log.dirs").Items; len(items) > 0 {
		return items[0]
	}
	return ""
}
