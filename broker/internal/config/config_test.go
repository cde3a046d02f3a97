package config

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func write(t *testing.T, name, text string) string {
	t.Helper()
	t.Chdir(t.TempDir())
	if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return name
}

func TestMessagesAreGolden(t *testing.T) {
	cases := []struct {
		name, file, text string
		set, env         []string
		want             string
	}{
		{"unknown key in YAML", "s.yaml", "node.id: 3\nlog:\n  segmnt:\n    bytes: 1\n", nil, nil,
			`s.yaml:4: unknown key "log.segmnt.bytes"; did you mean "log.segment.bytes"?`},
		{"unknown key in properties", "s.properties", "# x\nnum.partition=3\n", nil, nil,
			`s.properties:2: unknown key "num.partition"; did you mean "num.partitions"?`},
		{"nothing near", "s.yaml", "completely: wrong\n", nil, nil,
			`s.yaml:1: unknown key "completely"; "streambus config docs" lists all keys`},
		{"bad number", "s.yaml", "num.partitions: many\n", nil, nil,
			`s.yaml:1: num.partitions = "many": it must be a whole number from 1 to 10000`},
		{"too small", "", "", []string{"log.segment.bytes=10"}, nil,
			`--set: log.segment.bytes = "10": it must be a whole number of at least 14`},
		{"replication", "", "", []string{"default.replication.factor=3"}, nil,
			`--set: default.replication.factor = "3": a standalone broker holds one replica of each partition; set it to 1`},
		{"bad boolean", "", "", nil, []string{"STREAMBUS_AUTO_CREATE_TOPICS_ENABLE=yes", "HOME=/root"},
			`environment STREAMBUS_AUTO_CREATE_TOPICS_ENABLE: auto.create.topics.enable = "yes": it must be true or false`},
		{"unknown environment", "", "", nil, []string{"STREAMBUS_NUM_PARTITION=1"},
			`environment STREAMBUS_NUM_PARTITION: unknown key "num.partition"; did you mean "num.partitions"?`},
		{"no value", "s.yaml", "node.id:\n", nil, nil, `s.yaml:1: node.id has no value`},
		{"twice", "s.yaml", "node.id: 1\nnode:\n  id: 2\n", nil, nil, `s.yaml:3: node.id was already given at s.yaml:1`},
		{"not YAML", "s.yaml", "a: [\n", nil, nil, `s.yaml: not YAML: line 1: did not find expected node content`},
		{"not a mapping", "s.yaml", "- a\n", nil, nil, `s.yaml:1: the file must hold key: value pairs`},
		{"nested list", "s.yaml", "log.dirs: [[a]]\n", nil, nil, `s.yaml:1: log.dirs must be a list of scalars`},
		{"no equals sign", "s.properties", "node.id\n", nil, nil, `s.properties:1: node.id has no value: it must be key=value`},
		{"a key in several lines", "s.properties",
			"ssl.keystore.key=-----BEGIN PRIVATE KEY-----\nMIGHAgEAMBMGByqGSM49\nhunter2=\n", nil, nil,
			"s.properties:2: not a setting; to continue a value on the next line, end its line with a \\\n" +
				"  s.properties:3: not a setting; to continue a value on the next line, end its line with a \\"},
		{"set without value", "", "", []string{"x"}, nil, `--set x: it must be key=value`},
		{"set a secret without equals sign", "", "", []string{"ssl.key.password hunter2"}, nil,
			`--set ssl.key.password: it must be key=value`},
		{"UTF-16 without a mark", "s.yaml", "n\x00o\x00", nil, nil,
			"s.yaml: it is binary, or UTF-16 without a byte-order mark, and not UTF-8 text"},
		{"Latin-1", "s.yaml", "a: 1\nlog.dirs: /d\xe4t\n", nil, nil, "s.yaml:2: it is not UTF-8: save it as UTF-8"},
		{"tab", "s.yaml", "log:\n\tdirs: x\n", nil, nil,
			"s.yaml: not YAML: line 2: found character that cannot start any token; line 2 is indented by a tab, but YAML requires spaces"},
		{"no such file", "none.yaml", "", nil, nil, `cannot read the configuration file: open none.yaml: no such file or directory`},
		{"SSL", "", "", []string{"listeners=SSL://:9093"}, nil,
			"listener SSL uses TLS (SSL) but has no certificate: set ssl.keystore.location, " +
				"or tls.cert.file and tls.key.file; `streambus tls init ./certs` creates them"},
		{"listener without protocol", "", "", []string{"listeners=localhost:9092"}, nil,
			`--set: listeners = "localhost:9092": it must look like PLAINTEXT://host:port`},
		{"port", "", "", []string{"listeners=PLAINTEXT://h:99999"}, nil,
			`--set: listeners = "PLAINTEXT://h:99999": the port "99999" must be a number from 0 to 65535`},
		{"advertised", "", "", []string{"advertised.listeners=PLAINTEXT://0.0.0.0:1"}, nil,
			`--set: advertised.listeners = "PLAINTEXT://0.0.0.0:1": clients cannot connect to a wildcard address; advertise a reachable one`},
		{"http", "", "", []string{"http.listeners=127.0.0.1:1"}, nil,
			`--set: http.listeners = "127.0.0.1:1": it must look like http://host:port or https://host:port`},
		{"two http", "", "", []string{"http.listeners=http://a:1,http://b:1"}, nil,
			`--set: http.listeners = "http://a:1,http://b:1": only one HTTP listener is supported`},
		{"pprof for all", "", "", []string{"http.listeners=http://:1", "http.pprof.enable=true"}, nil,
			`http.pprof.enable (--set) needs http.listeners (--set) on loopback, because profiles expose the broker's memory`},
		{"two dirs", "", "", []string{"log.dirs=/a,/b"}, nil,
			`--set: log.dirs = "/a,/b": only one data directory is supported; combine several disks with RAID or LVM`},
		{"across", "", "", []string{"group.min.session.timeout.ms=9", "group.max.session.timeout.ms=8"}, nil,
			`group.min.session.timeout.ms = 9 (--set) is above group.max.session.timeout.ms = 8 (--set)`},
		{"second document", "s.yaml", "node.id: 1\n---\nnum.partitions: 2\n", nil, nil,
			`s.yaml:2: a second YAML document starts here, and the file must be a single document: remove the "---" line`},
		{"all errors at once", "s.properties", "nod.id=1\nnum.partitions=0\n", nil, nil,
			"s.properties:1: unknown key \"nod.id\"; did you mean \"node.id\"?\n  s.properties:2: num.partitions = \"0\": it must be a whole number from 1 to 10000"},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			if c.text != "" {
				write(t, c.file, c.text)
			}
			_, err := Load(Sources{File: c.file, Set: c.set, Environ: c.env})
			if !errors.Is(err, ErrInvalid) {
				t.Fatalf("Load = %v, want ErrInvalid", err)
			}
			if diff := cmp.Diff("invalid configuration:\n  "+c.want, err.Error()); diff != "" {
				t.Errorf("message (-want +got):\n%s", diff)
			}
		})
	}
}

func TestOrderOfSources(t *testing.T) {
	write(t, "s.yaml", "node.id: 2\nnum:\n  partitions: 2\nlog.index.interval.bytes: 256\n")
	c, err := Load(Sources{
		File:    "s.yaml",
		Environ: []string{"STREAMBUS_NUM_PARTITIONS=3", "STREAMBUS_LOG_INDEX_INTERVAL_BYTES=512"},
		Set:     []string{"log.index.interval.bytes=1024"},
		DataDir: "/data",
	})
	if err != nil {
		t.Fatal(err)
	}
	for key, want := range map[string]Value{
		"node.id":                  {Raw: "2", Num: 2, Source: "s.yaml:1"},
		"num.partitions":           {Raw: "3", Num: 3, Source: "environment STREAMBUS_NUM_PARTITIONS"},
		"log.index.interval.bytes": {Raw: "1024", Num: 1024, Source: "--set"},
		"group.max.size":           {Raw: "2147483647", Num: 2147483647, Source: "default"},
		"log.dirs":                 {Raw: "/data", Items: []string{"/data"}, Source: "--data-dir"},
	} {
		if diff := cmp.Diff(want, c.Value(key)); diff != "" {
			t.Errorf("%s (-want +got):\n%s", key, diff)
		}
	}
	if c.DataDir() != "/data" {
		t.Errorf("DataDir = %q", c.DataDir())
	}
}

// kafkaServerProperties is config/server.properties of Apache Kafka 4, without its comments.
const kafkaServerProperties = `process.roles=broker,controller
node.id=7
controller.quorum.bootstrap.servers=localhost:9093
listeners=PLAINTEXT://:9092,CONTROLLER://:9093
inter.broker.listener.name=PLAINTEXT
advertised.listeners=PLAINTEXT://localhost:9092,CONTROLLER://localhost:9093
controller.listener.names=CONTROLLER
listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SSL:SSL
num.network.threads=3
num.io.threads=8
socket.send.buffer.bytes=102400
socket.receive.buffer.bytes=102400
socket.request.max.bytes=104857600
log.dirs=/tmp/kraft-combined-logs
num.partitions=1
num.recovery.threads.per.data.dir=1
offsets.topic.replication.factor=1
share.coordinator.state.topic.replication.factor=1
share.coordinator.state.topic.min.isr=1
transaction.state.log.replication.factor=1
transaction.state.log.min.isr=1
log.retention.hours=168
log.segment.bytes=1073741824
log.retention.check.interval.ms=300000
`

func TestKafkaDefaultFileLoads(t *testing.T) {
	c, err := Load(Sources{File: write(t, "server.properties", kafkaServerProperties)})
	if err != nil {
		t.Fatal(err)
	}
	want := []Listener{{"PLAINTEXT", Plaintext, Endpoint{"PLAINTEXT", "", 9092}, Endpoint{"PLAINTEXT", "localhost", 9092}, false}}
	if got := c.Listeners(); !slices.Equal(got, want) || got[0].Bind.Loopback() || got[0].Bind.Addr() != ":9092" ||
		!got[0].Advertised.Loopback() {
		t.Errorf("Listeners = %+v, want %+v", got, want)
	}
	if c.Int("node.id") != 7 || c.DataDir() != "/tmp/kraft-combined-logs" {
		t.Errorf("node.id = %d, DataDir = %q", c.Int("node.id"), c.DataDir())
	}
	withoutEffect := Unused{"process.roles", "every broker has an embedded controller", "server.properties:1"}
	if !slices.Contains(c.Unused, withoutEffect) || len(c.Warnings) > 0 {
		t.Errorf("%q lack %q, or there are warnings: %q", c.Unused, withoutEffect, c.Warnings)
	}
}

func TestPropertiesSyntax(t *testing.T) {
	text := "! comment\r\n  node.id : 4\nlisteners = \\\n   PLAINTEXT\\://127.0.0.1\\:1\n\nlog.dirs=/d\\u00e4t\\\\a\nnum.partitions\t3\na.\\=b=\n"
	got, problems := readProperties("f", []byte(text))
	want := []entry{{"node.id", "4", "f:2"}, {"listeners", "PLAINTEXT://127.0.0.1:1", "f:3"},
		{"log.dirs", "/dät\\a", "f:6"}, {"num.partitions", "3", "f:7"}, {"a.=b", "", "f:8"}}
	if !slices.Equal(got, want) || problems != nil {
		t.Errorf("got %q, %q; want %q", got, problems, want)
	}
}

// TestFileEncodings covers the ways in which editors, operating systems and Java write the same file.
func TestFileEncodings(t *testing.T) {
	const text = "# Gr\u00f6\u00dfe\nnode.id=7\nlog.dirs=/data\n"
	latin1 := strings.NewReplacer("\u00f6", "\xf6", "\u00df", "\xdf").Replace(text)
	for name, f := range map[string]struct{ file, text string }{
		"byte-order mark": {"s.properties", "\ufeff" + text}, "CRLF": {"s.properties", strings.ReplaceAll(text, "\n", "\r\n")},
		"CR": {"s.properties", strings.ReplaceAll(text, "\n", "\r")}, "Latin-1": {"s.properties", latin1},
		"UTF-16":       {"s.properties", "\xff\xfe" + strings.Join(strings.Split("node.id=7\r\nlog.dirs=/data", ""), "\x00") + "\x00"},
		"capitals":     {"SERVER.PROPERTIES", text},
		"another name": {"server.conf", text}, "appended": {"s.properties", "node.id=1\n" + text},
		"YAML with empty documents": {"s.yaml", "---\n# header\n---\nnode.id: 7\rlog.dirs: /data\n---\n"},
		"YAML with a mark":          {"s.yaml", "\ufeffnode.id: 7\r\nlog.dirs: /data\r\n"},
		"YAML by another name":      {"streambus.conf", "# a=b\nnode.id: 7\nlog.dirs: /data\n"},
	} {
		t.Run(name, func(t *testing.T) {
			c, err := Load(Sources{File: write(t, f.file, f.text)})
			if err != nil || c.Int("node.id") != 7 || c.DataDir() != "/data" {
				t.Errorf("%v, %+v", err, c)
			}
		})
	}
}

// TestRealWorldFiles checks that typical Kafka configurations load, and that unsupported features are rejected.
func TestRealWorldFiles(t *testing.T) {
	old := `broker.id=0
listeners=INTERNAL://:9092
advertised.listeners=INTERNAL://kafka:9092
listener.security.protocol.map=INTERNAL:PLAINTEXT
inter.broker.protocol.version=3.9
zookeeper.connect=localhost:2181
confluent.license.topic.replication.factor=1
delete.topic.enable=true
log.cleaner.backoff.ms=2
message.max.bytes=1000000000
offsets.topic.replication.factor=3
queued.max.request.bytes=-1
log.dir=/data
`
	c, err := Load(Sources{File: write(t, "s.properties", old)})
	if err != nil {
		t.Fatal(err)
	}
	var withoutEffect []string
	for _, i := range c.Unused {
		withoutEffect = append(withoutEffect, i.Key)
	}
	want := []string{"inter.broker.protocol.version", "zookeeper.connect", "confluent.license.topic.replication.factor",
		"log.cleaner.backoff.ms"}
	if l := c.Listeners()[0]; !slices.Equal(withoutEffect, want) || c.DataDir() != "/data" || c.Int("node.id") != 0 ||
		l.Bind.Port != 9092 || l.Advertised.Host != "kafka" || len(c.Warnings) != 2 {
		t.Errorf("without effect are %q, want %q; %v", withoutEffect, want, c.Warnings)
	}
	for set, want := range map[string]string{
		"listeners=SASL_SSL://:9093": "has no certificate", "process.roles=controller": "both roles",
		"authorizer.class.name=org.example.Authorizer": "an authorizer is built in",
		"create.topic.policy.class.name=x":             "Java classes", "config.providers=file": "not resolved",
		"log.dirs=/a,/b": "one data directory", "num.io.threads=0": "at least 1",
	} {
		if _, err := Load(Sources{Set: []string{set}}); !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", set, err, want)
		}
	}
}

func TestEnvKey(t *testing.T) {
	for in, want := range map[string]string{"NODE_ID": "node.id", "A__B": "a_b", "A___B_C": "a-b.c"} {
		if got := EnvKey(in); got != want {
			t.Errorf("EnvKey(%q) = %q, want %q", in, got, want)
		}
	}
}

func TestDumpLoadsAgain(t *testing.T) {
	a, err := Load(Sources{Set: []string{"num.partitions=12", "log.dirs=/x y", "listener.name.plaintext.ssl.enabled.protocols=TLSv1.3"}})
	if err != nil {
		t.Fatal(err)
	}
	var dump bytes.Buffer
	if err := a.Dump(&dump); err != nil {
		t.Fatal(err)
	}
	b, err := Load(Sources{File: write(t, "dump.yaml", dump.String())})
	if err != nil {
		t.Fatalf("%v\n%s", err, dump.String())
	}
	for _, d := range Defs {
		if va, vb := a.Value(d.Name), b.Value(d.Name); va.Raw != vb.Raw {
			t.Errorf("%s: %q became %q", d.Name, va.Raw, vb.Raw)
		}
	}
	if v := b.For("PLAINTEXT", "ssl.enabled.protocols"); v.Raw != "TLSv1.3" {
		t.Errorf("a per-listener setting became %q", v.Raw)
	}
}

// TestSensitiveIsMasked checks that no error, dump or description contains a secret.
func TestSensitiveIsMasked(t *testing.T) {
	secrets := 0
	for _, d := range Defs {
		if !d.Sensitive {
			continue
		}
		secrets++
		c, err := Load(Sources{Set: []string{d.Name + "=hunter2", "listener.name.plaintext." + d.Name + "=hunter2"}})
		if err != nil {
			if strings.Contains(err.Error(), "hunter2") {
				t.Errorf("%s: %v", d.Name, err)
			}
			continue
		}
		var dump bytes.Buffer
		if err := c.Dump(&dump); err != nil || strings.Contains(dump.String(), "hunter2") || strings.Count(dump.String(), d.Name+":") != 2 {
			t.Errorf("%s: %v\n%s", d.Name, err, &dump)
		}
		for _, e := range NewLive(c).View().Describe([]string{d.Name}) {
			if e.Value != nil || e.Synonyms[0].Value != nil {
				t.Errorf("%s is described as %v, %v", d.Name, e.Value, e.Synonyms)
			}
		}
	}
	if secrets < 8 {
		t.Errorf("%d secrets", secrets)
	}
}

func TestDocsAndTable(t *testing.T) {
	var docs bytes.Buffer
	if err := Docs(&docs); err != nil {
		t.Fatal(err)
	}
	seen := map[string]bool{}
	for _, d := range Defs {
		if seen[d.Name] || d.Doc == "" || ignoreReason(d.Name) != "" {
			t.Errorf("%s: duplicate, undocumented, or also listed as ignored", d.Name)
		}
		seen[d.Name] = true
		described := strings.Contains(docs.String(), "## `"+d.Name+"`") || strings.Contains(docs.String(), "* `"+d.Name+"`: ")
		named := d.NoEffect != "" && strings.Contains(docs.String(), "`"+d.Name+"`")
		if !described && !named {
			t.Errorf("docs lack %s", d.Name)
		}
	}
}

func FuzzFiles(f *testing.F) {
	f.Add([]byte(kafkaServerProperties), true)
	f.Add([]byte("log:\n  segment: {bytes: 5}\nlisteners: [a, b]\n"), false)
	f.Add([]byte("a: &a [*a]\n"), false)
	f.Fuzz(func(t *testing.T, b []byte, properties bool) {
		dir := t.TempDir()
		path := filepath.Join(dir, "f.yaml")
		if properties {
			path = filepath.Join(dir, "f.properties")
		}
		if err := os.WriteFile(path, b, 0o600); err != nil {
			t.Fatal(err)
		}
		c, err := Load(Sources{File: path})
		if (c == nil) == (err == nil) || (err != nil && !errors.Is(err, ErrInvalid)) {
			t.Errorf("Load = %v, %v", c, err)
		}
	})
}

// TestBrokerID covers broker.id, the name of node.id before Kafka 3.
func TestBrokerID(t *testing.T) {
	for name, c := range map[string]struct {
		file string
		env  []string
		want int
		warn string
	}{
		"alone":       {file: "broker.id=7\n", want: 7},
		"both, equal": {file: "broker.id=7\nnode.id=7\n", want: 7},
		"both": {file: "broker.id=7\nnode.id=8\n", want: 8,
			warn: "broker.id = 7 (s.properties:1) is overridden by node.id = 8 (s.properties:2)"},
		"node.id in the environment": {file: "broker.id=7\n", env: []string{"STREAMBUS_NODE_ID=9"}, want: 9,
			warn: "broker.id = 7 (s.properties:1) is overridden by node.id = 9 (environment STREAMBUS_NODE_ID)"},
		"broker.id in the environment": {file: "node.id=7\n", env: []string{"STREAMBUS_BROKER_ID=9"}, want: 7,
			warn: "broker.id = 9 (environment STREAMBUS_BROKER_ID) is overridden by node.id = 7 (s.properties:1)"},
		"any": {file: "broker.id=-1\n", want: 1},
	} {
		t.Run(name, func(t *testing.T) {
			got, err := Load(Sources{File: write(t, "s.properties", c.file), Environ: c.env})
			if err != nil {
				t.Fatal(err)
			}
			if got.Int("node.id") != c.want || got.Int("broker.id") != c.want || len(got.Unused) > 0 ||
				strings.Join(got.Warnings, "; ") != c.warn {
				t.Errorf("node.id = %d, broker.id = %d, want %d; %q, %v", got.Int("node.id"), got.Int("broker.id"),
					c.want, got.Warnings, got.Unused)
			}
		})
	}
}
