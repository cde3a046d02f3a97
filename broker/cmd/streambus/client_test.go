package main

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/wire/client"
)

// TestClientConfigs checks the quoting of each format. Package clients runs the real clients on the output.
func TestClientConfigs(t *testing.T) {
	a := clientParams{Listener: admin.Listener{Name: "OUTSIDE", Protocol: "SASL_SSL", Mechanisms: []string{"PLAIN", "SCRAM-SHA-256"}},
		Servers: []string{"a:9093", "b:9093"}, User: `a"b\c ü`, CA: "/ca dir/ca.pem"}
	for kind, want := range map[string][]string{
		"java": {"security.protocol=SASL_SSL\n", "ssl.truststore.location=/ca dir/ca.pem\n", "sasl.mechanism=SCRAM-SHA-256\n",
			"bootstrap.servers=a:9093,b:9093\n", `ScramLoginModule required username="a\\"b\\\\c \u00fc" password="PASSWORD";`},
		"librdkafka": {"security.protocol=sasl_ssl\n", "ssl.ca.location=/ca dir/ca.pem\n", "bootstrap.servers=a:9093,b:9093\n",
			`sasl.username=a"b\c ü` + "\n", "sasl.password=PASSWORD\n"},
		"python":  {`"sasl_plain_username": "a\"b\\c ü",`, `"ssl_cafile": "/ca dir/ca.pem",`, `["a:9093", "b:9093"]`},
		"kafkajs": {`username: "a\"b\\c ü"`, `mechanism: "scram-sha-256"`, `readFileSync("/ca dir/ca.pem"`, `["a:9093", "b:9093"]`},
		"go":      {`scram.Auth{User: "a\"b\\c ü", Pass: "PASSWORD"}.AsSha256Mechanism()`, "RootCAs: roots", `("a:9093", "b:9093")`},
		"sarama": {`config.Net.SASL.User = "a\"b\\c ü"`, "sarama.SASLTypeSCRAMSHA256", "hash: scram.SHA256}",
			`{"a:9093", "b:9093"}`},
	} {
		var b strings.Builder
		if err := configs.ExecuteTemplate(&b, kind, a); err != nil {
			t.Errorf("%s: %v", kind, err)
		}
		for _, w := range want {
			if !strings.Contains(b.String(), w) {
				t.Errorf("%s lacks %s:\n%s", kind, w, b.String())
			}
		}
	}
	if len(configTexts) != 6 {
		t.Errorf("%d kinds of client, but this test covers 6", len(configTexts))
	}
	a.User = "a\nsecurity.protocol=PLAINTEXT"
	if err := configs.ExecuteTemplate(&strings.Builder{}, "librdkafka", a); err == nil {
		t.Error("a newline in the user name injected a setting")
	}
}

// TestClientConfigsShortenRecovery pins the timeouts that docs/operations/tuning.md recommends.
func TestClientConfigsShortenRecovery(t *testing.T) {
	for kind, want := range map[string][]string{
		"java": {"\nrequest.timeout.ms=5000\n", "\nsocket.connection.setup.timeout.ms=2000\n",
			"\nsocket.connection.setup.timeout.max.ms=5000\n"},
		"librdkafka": {"\nsocket.timeout.ms=5000\n", "\nsocket.connection.setup.timeout.ms=5000\n"},
		"python":     {`"request_timeout_ms": 5000,`},
		"kafkajs":    {"requestTimeout: 5000,", "metadataMaxAge: 5000"},
		"go": {"RequestTimeoutOverhead(2*", "ProduceRequestTimeout(3*", "FetchMaxWait(time.Second)",
			"DialTimeout(2*", "MetadataMinAge(250*"},
		"sarama": {"\nconfig.Net.DialTimeout = 2 *", "\nconfig.Net.ReadTimeout = 5 *"},
	} {
		var b strings.Builder
		if err := configs.ExecuteTemplate(&b, kind,
			clientParams{Listener: admin.Listener{Protocol: "PLAINTEXT"}, Servers: []string{"h:9092"}}); err != nil {
			t.Fatal(err)
		}
		for _, w := range want {
			if !strings.Contains(b.String(), w) {
				t.Errorf("%s lacks %q:\n%s", kind, w, b.String())
			}
		}
	}
}

// TestClientConfigsReadBack checks that --command-config reads what `client config` writes.
func TestClientConfigsReadBack(t *testing.T) {
	for _, kind := range []string{"java", "librdkafka"} {
		for _, mechanism := range client.Mechanisms {
			a := clientParams{Listener: admin.Listener{Protocol: "SASL_SSL", Mechanisms: []string{mechanism}},
				Servers: []string{"[::1]:9093", "[::1]:9193"}, User: `a"b\c ü😀`, CA: "../../../wire/client/testdata/ca.pem"}
			var b strings.Builder
			if err := configs.ExecuteTemplate(&b, kind, a); err != nil {
				t.Fatal(err)
			}
			path := filepath.Join(t.TempDir(), "client.properties")
			if err := os.WriteFile(path, []byte(strings.ReplaceAll(b.String(), "TOKEN_URL", "http://127.0.0.1:1")), 0o600); err != nil {
				t.Fatal(err)
			}
			p, err := client.ReadProperties(path)
			if err != nil {
				t.Fatal(err)
			}
			s, err := p.Credentials(client.Credentials{})
			if err := errors.Join(err, p.SecureTLS(&s)); err != nil {
				t.Fatal(err)
			}
			if s.Mechanism != mechanism || s.TLS.RootCAs == nil || !slices.Equal(p.Brokers(nil), a.Servers) ||
				s.Token == nil && (s.User != a.User || s.Password != "PASSWORD") {
				t.Errorf("%s, %s: %+v", kind, mechanism, s)
			}
		}
	}
}
