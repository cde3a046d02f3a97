package config

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

func loadImage(t *testing.T, insecure bool, environment string) *Config {
	t.Helper()
	c, err := Load(Sources{Insecure: insecure, Environ: append(strings.Fields(environment), ImageVariable+"=true")})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// The HTTP listeners leave loopback with the Kafka listener, but never with less protection.
func TestHTTPListenersInImage(t *testing.T) {
	const (
		cert     = " STREAMBUS_TLS_CERT_FILE=c.pem STREAMBUS_TLS_KEY_FILE=k.pem"
		loopback = "http://127.0.0.1:9644 http://127.0.0.1:9645"
	)
	for _, c := range []struct {
		insecure          bool
		environment, want string
	}{
		{true, "KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://kafka:9092", "http://:9644 http://:9645"},
		{true, "KAFKA_LISTENERS=PLAINTEXT://kafka:9092", "http://kafka:9644 http://kafka:9645"},
		{true, "KAFKA_LISTENERS=PLAINTEXT://:9092 STREAMBUS_WEB_LISTENERS=http://127.0.0.1:1", "http://:9644 http://127.0.0.1:1"},
		{true, "KAFKA_LISTENERS=A://kafka:9092,B://:9093 KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=A:PLAINTEXT,B:PLAINTEXT", "http://:9644 http://:9645"},
		{true, "KAFKA_LISTENERS=PLAINTEXT://127.0.0.1:9092", loopback},
		{false, "KAFKA_LISTENERS=PLAINTEXT://:9092", loopback},
		{true, "KAFKA_LISTENERS=SASL_PLAINTEXT://:9092", "http://127.0.0.1:9644 http://:9645"},
		{false, "KAFKA_LISTENERS=SASL_SSL://:9092" + cert, "http://127.0.0.1:9644 https://:9645"},
		{true, "KAFKA_LISTENERS=SASL_SSL://:9092 STREAMBUS_HTTP_TOKEN_FILE=t" + cert, "https://:9644 https://:9645"},
		{false, "KAFKA_LISTENERS=SSL://:9092" + cert, loopback},
	} {
		cfg := loadImage(t, c.insecure, c.environment)
		if got := cfg.Value("http.listeners").Raw + " " + cfg.Value("web.listeners").Raw; got != c.want {
			t.Errorf("%+v: %s", c, got)
		}
	}
}

// The systemd unit has the image's data directory, but its HTTP listeners must stay on loopback.
func TestOnlyTheImageOpensHTTPListeners(t *testing.T) {
	for file, want := range map[string]string{
		"Dockerfile": "http://:9644 http://:9645", "streambus.service": "http://127.0.0.1:9644 http://127.0.0.1:9645",
	} {
		text, err := os.ReadFile(filepath.Join("../../../deploy", file))
		if err != nil {
			t.Fatal(err)
		}
		var environ []string
		for _, m := range regexp.MustCompile(`(?m)^(?:ENV |Environment=)(.*)`).FindAllStringSubmatch(string(text), -1) {
			environ = append(environ, strings.Fields(m[1])...)
		}
		c, err := Load(Sources{Insecure: true, Environ: environ, Set: []string{"listeners=PLAINTEXT://:9092"}})
		if err != nil {
			t.Fatal(err)
		}
		got := c.Value("http.listeners").Raw + " " + c.Value("web.listeners").Raw
		if got != want || c.DataDir() != "/var/lib/streambus" || len(c.Warnings) > 0 {
			t.Errorf("%s: %s with the data in %s, want %s; warnings: %q", file, got, c.DataDir(), want, c.Warnings)
		}
	}
}

func TestVariablesOfOlderImages(t *testing.T) {
	for environment, want := range map[string]string{
		"KAFKA_PORT=tcp://10.0.0.1:9092":                    "PLAINTEXT :9092>kafka:9092",
		"KAFKA_PORT=9093 KAFKA_ADVERTISED_PORT=19093":       "PLAINTEXT :9093>kafka:19093",
		"KAFKA_LISTENERS=PLAINTEXT://0.0.0.0:29092":         "PLAINTEXT 0.0.0.0:29092>kafka:29092",
		"KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://other:9092": "PLAINTEXT :9092>other:9092",
	} {
		if got := describeListeners(loadImage(t, true, environment+" KAFKA_ADVERTISED_HOST_NAME=kafka")); got != want {
			t.Errorf("%s: %s", environment, got)
		}
	}
	for _, environment := range []string{"KAFKA_CREATE_TOPICS=a:3:1,b.c:1:2:compact,d", "KAFKA_CREATE_TOPICS=a:3:1;b.c:1:2:compact;d; KAFKA_CREATE_TOPICS_SEPARATOR=;"} {
		if got := fmt.Sprint(loadImage(t, true, environment).BootstrapTopics()); got != "[{a 3 1 } {b.c 1 2 compact} {d -1 -1 }]" {
			t.Errorf("%s: %s", environment, got)
		}
	}
	lines := []string{"KAFKA_CREATE_TOPICS=a:3:1\nb:1:1\n", "KAFKA_CREATE_TOPICS_SEPARATOR=$'\n'", ImageVariable + "=true"}
	if c, err := Load(Sources{Environ: lines}); err != nil || len(c.BootstrapTopics()) != 2 {
		t.Errorf("one topic per line: %v", err)
	}
	if c, err := Load(Sources{Environ: []string{"KAFKA_CREATE_TOPICS=true"}}); err != nil || c.BootstrapTopics() != nil {
		t.Errorf("outside the image: %v", err)
	}
	_, err := Load(Sources{Environ: []string{"KAFKA_CREATE_TOPICS=a:many", ImageVariable + "=true"}})
	if err == nil || !strings.Contains(err.Error(), "KAFKA_CREATE_TOPICS") {
		t.Error(err)
	}
}
