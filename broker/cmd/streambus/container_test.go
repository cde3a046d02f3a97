package main

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/streambus/streambus/broker/internal/config"
)

// TestContainerLoopbackWarning checks that only PID 1 warns, and only if all listeners are on loopback.
func TestContainerLoopbackWarning(t *testing.T) {
	for _, c := range []struct {
		pid       int
		listeners string
		warns     bool
	}{
		{1, "", true},
		{1, "PLAINTEXT://127.0.0.1:9092", true},
		{1, "PLAINTEXT://:9092", false},
		{1, "HOST://127.0.0.1:9092,CONTAINERS://:19092", false},
		{2, "", false},
	} {
		s := settings{set: []string{"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,HOST:PLAINTEXT,CONTAINERS:PLAINTEXT"}}
		if c.listeners != "" {
			s.set = append(s.set, "listeners="+c.listeners)
		}
		cfg, err := s.load()
		if err != nil {
			t.Fatal(err)
		}
		if warning := containerLoopbackWarning(c.pid, cfg, false); (warning != "") != c.warns {
			t.Errorf("PID %d with listeners %q: warning %q", c.pid, c.listeners, warning)
		}
		if warning := containerLoopbackWarning(c.pid, cfg, true); strings.Contains(warning, config.InsecureVariable) {
			t.Errorf("a broker with --insecure advises it: %s", warning)
		}
	}
}

func TestComposeDataDir(t *testing.T) {
	for _, c := range []struct {
		configured, kafkaDirs, mount string
		inUse                        bool
		want                         string
	}{
		{configured: imageDataDir},
		{configured: imageDataDir, mount: "/var/lib/kafka/data", want: "/var/lib/kafka/data"},
		{configured: imageDataDir, mount: "/bitnami", want: "/bitnami/kafka/data"},
		{configured: imageDataDir, kafkaDirs: "/tmp/kraft-combined-logs", want: "/tmp/kraft-combined-logs"},
		{configured: imageDataDir, kafkaDirs: "/var/lib/kafka/data/1", mount: "/var/lib/kafka/data", want: "/var/lib/kafka/data/1"},
		{configured: imageDataDir, kafkaDirs: "/kafka", inUse: true}, // an upgraded broker keeps its data
		{configured: "/data", mount: "/var/lib/kafka/data"},
	} {
		env := map[string]string{dataDirVariable: c.configured, "KAFKA_LOG_DIRS": c.kafkaDirs}
		got := composeDataDir(c.configured, func(name string) string { return env[name] },
			func(string) bool { return c.inUse }, func(dir string) bool { return dir == c.mount })
		if got != c.want {
			t.Errorf("%+v: %q", c, got)
		}
	}
}

func TestImageListeners(t *testing.T) {
	const image = config.ImageVariable + "=true "
	for environment, want := range map[string]string{
		image + "STREAMBUS_INSECURE=true":                                   "listeners=PLAINTEXT://:9092 advertised.listeners=PLAINTEXT://localhost:9092",
		image + "STREAMBUS_INSECURE=true KAFKA_CFG_NODE_ID=0":               "listeners=PLAINTEXT://:9092",
		image + "STREAMBUS_INSECURE=true KAFKA_LISTENERS=PLAINTEXT://:1234": "",
		image + "STREAMBUS_INSECURE=false":                                  "",
		"STREAMBUS_INSECURE=true STREAMBUS_LOG_DIRS=" + imageDataDir:        "", // outside the image
	} {
		environ := strings.Fields(environment)
		cfg, err := config.Load(config.Sources{Environ: environ})
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(imageListeners(cfg, environ, strings.Contains(environment, "INSECURE=true"), 0), " "); got != want {
			t.Errorf("%s: %q, want %q", environment, got, want)
		}
	}
}

// Under --insecure, a container must be able to publish the port of --port.
func TestPortInImage(t *testing.T) {
	for _, c := range []struct {
		image, insecure, nodes bool
		port                   uint16
		want                   string
	}{
		{true, true, false, 19092, "PLAINTEXT://:19092 PLAINTEXT://localhost:19092"},
		{true, true, false, 0, "PLAINTEXT://127.0.0.1:0 "},
		{true, true, true, 19092, "PLAINTEXT://127.0.0.1:19092 "},
		{true, false, false, 19092, "PLAINTEXT://127.0.0.1:19092 "},
		{false, true, false, 19092, "PLAINTEXT://127.0.0.1:19092 "},
	} {
		t.Setenv(config.ImageVariable, fmt.Sprint(c.image))
		t.Setenv(config.InsecureVariable, fmt.Sprint(c.insecure))
		o := brokerOptions{port: c.port}
		errFlags := o.applyFlags(func(flag string) bool { return flag == "port" || (flag == "nodes" && c.nodes) })
		_, errComplete := o.complete()
		cfg, err := o.load()
		if err := errors.Join(errFlags, errComplete, err); err != nil {
			t.Fatal(err)
		}
		if got := cfg.Value("listeners").Raw + " " + cfg.Value("advertised.listeners").Raw; got != c.want {
			t.Errorf("%+v: %s", c, got)
		}
	}
}
