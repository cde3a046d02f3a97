package config

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/streambus/streambus/internal/textfile"
)

// Default is the Source of a Value that was not set.
const Default = "default"

// Config is the immutable static configuration. It has a value for every key in Defs (C2).
type Config struct {
	values    map[string]Value
	listeners []Listener
	servers   []string                    // bootstrap servers; may be nil
	clustered bool                        // the broker is not standalone
	tiered    bool                        // tiered storage is on
	named     map[string]map[string]Value // per-listener settings, by listener name and key
	Warnings  []string                    // for the caller to log
	Notes     []string                    // like Warnings, but less important
	Unused    []Unused                    // in source order
}

// Unused is a configured setting that has no effect, with the reason and its source.
type Unused struct{ Key, Why, Source string }

// Sources are the inputs of Load. Zero fields are skipped.
type Sources struct {
	Dev     bool     // start from the development profile instead of the defaults
	File    string   // path of a YAML or Java properties file
	Environ []string // as from os.Environ; STREAMBUS_* overrides File, which overrides KAFKA_*
	Set     []string // key=value
	DataDir string   // --data-dir, which sets log.dirs
	// Insecure is --insecure. In the container image, it lets the default HTTP listeners follow a plaintext Kafka listener.
	Insecure bool
}

// ErrInvalid is wrapped by all errors about the user's configuration.
var ErrInvalid = errors.New("invalid configuration")

// entry is a key and value as read from a source, before validation.
type entry struct {
	key, raw, source string
}

// Load reads and validates all sources. Its error wraps ErrInvalid and lists every problem (C3), including an
// unreadable file.
func Load(s Sources) (*Config, error) {
	c, err := load(s)
	if err == nil || isBrokerEnvironment(s.Environ) {
		return c, err
	}
	// The KAFKA_ variables may be meant for a client, whose settings have some of the same names.
	s.Environ = slices.DeleteFunc(slices.Clone(s.Environ), func(kv string) bool { return strings.HasPrefix(kv, kafkaPrefix) })
	c, without := load(s)
	if without != nil {
		return nil, without
	}
	c.Warnings = append(c.Warnings, "all KAFKA_ variables are ignored, because they seem to be meant for a client: "+
		strings.Join(strings.Fields(err.Error()), " "))
	return c, nil
}

func load(s Sources) (*Config, error) {
	l := loader{cfg: &Config{values: make(map[string]Value, len(Defs))}}
	for i := range Defs {
		v, problem := Defs[i].parse(Defs[i].Default, Default)
		if problem != "" {
			panic(fmt.Sprintf("config: default of %s: %s", Defs[i].Name, problem))
		}
		l.cfg.values[Defs[i].Name] = v
	}
	if s.Dev {
		l.dev()
	}
	l.kafkaEnviron(s.Environ)
	if s.File != "" {
		l.file(s.File)
	}
	l.environ(s.Environ)
	for _, kv := range s.Set {
		key, raw, ok := strings.Cut(kv, "=")
		if !ok {
			word, _, _ := strings.Cut(kv, " ") // the rest may be a secret
			l.errorf("--set %s: it must be key=value", word)
			continue
		}
		l.put(entry{strings.TrimSpace(key), raw, "--set"})
	}
	if s.DataDir != "" {
		l.put(entry{"log.dirs", s.DataDir, "--data-dir"})
	}
	l.convert()
	l.advertiseHostName(s.Environ)
	l.imageListeners()
	l.cluster()
	l.remote()
	l.checkImageRoles()
	l.listeners()
	l.followKafkaListener(s)
	l.checkAccess()
	l.checkWeb()
	l.checkSASL()
	l.inapplicable()
	l.problems = append(l.problems, checkOrder(l.cfg.Value)...)
	l.cfg.Warnings = append(l.cfg.Warnings, batchLimitWarnings(l.cfg)...)
	if e, on, _ := l.cfg.HTTP(); on && !e.Loopback() && l.cfg.Bool("http.pprof.enable") {
		l.errorf("http.pprof.enable (%s) needs http.listeners (%s) on loopback, because profiles expose the broker's memory",
			l.cfg.Value("http.pprof.enable").Source, l.cfg.Value("http.listeners").Source)
	}
	for _, x := range l.cfg.Listeners() {
		if e, on, _ := l.cfg.HTTP(); on && e.collides(x.Bind) {
			l.errorf("http.listeners (%s) and listener %s (%s) have the same port, %d",
				l.cfg.Value("http.listeners").Source, x.Name, l.cfg.Value("listeners").Source, e.Port)
		}
	}
	if len(l.problems) > 0 {
		return nil, fmt.Errorf("%w:\n  %s", ErrInvalid, strings.Join(l.problems, "\n  "))
	}
	return l.cfg, nil
}

type loader struct {
	cfg      *Config
	named    []entry // per-listener settings
	problems []string
}

func (l *loader) errorf(format string, args ...any) {
	l.problems = append(l.problems, fmt.Sprintf(format, args...))
}

func (l *loader) file(path string) {
	b, err := textfile.Read(path)
	if errors.Is(err, textfile.ErrBinary) {
		l.errorf("%v", err)
		return
	} else if err != nil {
		l.errorf("cannot read the configuration file: %v", err)
		return
	}
	if !isProperties(path, b) {
		entries, problems := readYAML(path, b)
		l.problems = append(l.problems, problems...)
		l.putAll(entries, false)
		return
	}
	entries, problems := readProperties(path, b)
	l.problems = append(l.problems, problems...)
	l.putAll(entries, true)
}

// putAll adds the entries of one file. A duplicate key is an error, unless lastWins is set, as for Java properties.
func (l *loader) putAll(entries []entry, lastWins bool) {
	seen := map[string]string{}
	for _, e := range entries {
		if first, twice := seen[e.key]; twice && lastWins {
			l.cfg.Warnings = append(l.cfg.Warnings,
				fmt.Sprintf("%s: %s was already given at %s; the last value applies", e.source, e.key, first))
		} else if twice {
			l.errorf("%s: %s was already given at %s", e.source, e.key, first)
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
		if why := ignoreReason(e.key); why != "" {
			l.cfg.Unused = append(l.cfg.Unused, Unused{e.key, why, e.source})
			return
		}
		l.errorf("%s: unknown key %q%s", e.source, e.key, didYouMean(e.key))
		return
	}
	v, problem := d.parse(e.raw, e.source)
	if problem != "" {
		l.errorf("%s: %s = %q: %s", e.source, d.Name, d.shown(v.Raw), problem)
		return
	}
	l.cfg.values[d.Name] = v
	if d.Name == "log.dir" {
		l.cfg.values["log.dirs"] = v
	}
	if d.NoEffect != "" && !strings.EqualFold(v.Raw, d.Default) {
		l.cfg.Unused = append(l.cfg.Unused, Unused{d.Name, d.NoEffect, e.source})
	}
}

// convert applies settings in alternative units, unless the main setting is set.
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
		same, problem := Find(u.key).parse(strconv.FormatInt(n, 10), v.Source)
		if problem != "" {
			l.errorf("%s: %s = %q (%s in other units): %s", v.Source, u.name, v.Raw, u.key, problem)
		}
		l.cfg.values[u.key] = same
	}
	l.nodeID()
	// admin consoles read either name
	l.cfg.values["log.dir"], l.cfg.values["broker.id"] = l.cfg.values["log.dirs"], l.cfg.values["node.id"]
}

// nodeID takes node.id from broker.id if only that is set. A negative broker.id asked older Kafka versions to generate
// one.
func (l *loader) nodeID() {
	old, now := l.cfg.values["broker.id"], l.cfg.values["node.id"]
	switch {
	case old.Source == Default || old.Num < 0:
	case now.Source == Default:
		l.cfg.values["node.id"] = old
	case old.Num != now.Num:
		l.cfg.Warnings = append(l.cfg.Warnings,
			fmt.Sprintf("broker.id = %d (%s) is overridden by node.id = %d (%s)", old.Num, old.Source, now.Num, now.Source))
	}
}

// checkOrder validates the pairs of broker settings of which one must not exceed the other.
func checkOrder(value func(name string) Value) (problems []string) {
	problem := func(format string, args ...any) { problems = append(problems, fmt.Sprintf(format, args...)) }
	pairs := [][2]string{
		{"group.min.session.timeout.ms", "group.max.session.timeout.ms"},
		{"log.cleaner.min.compaction.lag.ms", "log.cleaner.max.compaction.lag.ms"},
	}
	for _, b := range groupBounds {
		pairs = append(pairs, [2]string{b.lo, "group." + b.name}, [2]string{"group." + b.name, b.hi})
	}
	for _, pair := range pairs {
		if lo, hi := value(pair[0]), value(pair[1]); lo.Num > hi.Num {
			problem("%s = %d (%s) is above %s = %d (%s)", pair[0], lo.Num, lo.Source, pair[1], hi.Num, hi.Source)
		}
	}
	return problems
}

// batchLimitWarnings warns if other limits are below message.max.bytes. Kafka accepts such configurations, so this is
// no error.
func batchLimitWarnings(c *Config) (warnings []string) {
	batch := c.Value("message.max.bytes")
	for key, most := range map[string]int64{
		"socket.request.max.bytes": c.Long("socket.request.max.bytes"), "commit.log.file.bytes": c.Long("commit.log.file.bytes") - 64*kib,
	} {
		if batch.Num > most {
			warnings = append(warnings, fmt.Sprintf("message.max.bytes = %d (%s) cannot be reached: %s = %d (%s) limits batches to %d bytes",
				batch.Num, batch.Source, key, c.Long(key), c.Value(key).Source, most))
		}
	}
	slices.Sort(warnings)
	return warnings
}

// Find returns the definition of a broker setting, or nil.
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

// Value returns the value of a setting. It panics if the key is not in Defs.
func (c *Config) Value(name string) Value {
	v, ok := c.values[name]
	if !ok {
		panic("config: no such key: " + name)
	}
	return v
}

// Int returns a numeric setting.
func (c *Config) Int(name string) int { return int(c.Value(name).Num) }

// Long returns a numeric setting.
func (c *Config) Long(name string) int64 { return c.Value(name).Num }

// Bool returns a boolean setting.
func (c *Config) Bool(name string) bool { return c.Value(name).On }

// HTTP returns the endpoint for health and metrics, whether it is enabled, and whether it was set explicitly.
func (c *Config) HTTP() (e Endpoint, on, explicit bool) {
	v := c.Value("http.listeners")
	if len(v.Items) == 0 {
		return e, false, false
	}
	e, _ = ParseEndpoint(v.Items[0])
	return e, true, v.Source != Default
}

// DataDir returns the data directory, or "" if none is set.
func (c *Config) DataDir() string {
	if items := c.Value("log.dirs").Items; len(items) > 0 {
		return items[0]
	}
	return ""
}
