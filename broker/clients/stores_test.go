//go:build clients

package clients

import (
	"context"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/streambus/streambus/broker"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/internal/testsupport/launch"
)

// TestJavaKeyStores follows Kafka's own guide: keytool creates the key stores and trust stores, and both the broker and
// the Java client use them unchanged, with Kafka's settings.
func TestJavaKeyStores(t *testing.T) {
	jars, dir := requireJars(t, "kafka-4"), t.TempDir()
	buildJava(t)
	keytool := func(args ...string) {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), "keytool", append(args, "-storepass", "hunter22", "-noprompt")...)
		cmd.Dir = dir
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("keytool %v: %v\n%s", args, err, out)
		}
	}
	for _, name := range []string{"server", "client"} {
		keytool("-genkeypair", "-keystore", name+".keystore.jks", "-alias", name, "-keyalg", "RSA", "-validity", "30",
			"-dname", "CN="+name+",O=Example", "-ext", "SAN=ip:127.0.0.1")
		keytool("-exportcert", "-keystore", name+".keystore.jks", "-alias", name, "-rfc", "-file", name+".pem")
		keytool("-importcert", "-keystore", name+".trusted.jks", "-alias", name, "-file", name+".pem")
	}
	at := func(name string) string { return filepath.Join(dir, name) }
	c, err := config.Load(config.Sources{DataDir: t.TempDir(), Set: []string{
		"listeners=SSL://127.0.0.1:0", "ssl.keystore.type=JKS", "ssl.keystore.location=" + at("server.keystore.jks"),
		"ssl.keystore.password=hunter22", "ssl.key.password=hunter22",
		"ssl.client.auth=required", "ssl.truststore.location=" + at("client.trusted.jks"),
		"ssl.truststore.password=hunter22", "super.users=User:CN=client,O=Example",
		"http.listeners=", "commit.log.file.bytes=2097152", "commit.log.files=2", "log.reserve.bytes=0",
	}})
	if err != nil {
		t.Fatal(err)
	}
	logs := &launch.Log{}
	b, err := broker.New(t.Context(), broker.Options{Config: c, Logger: slog.New(slog.NewTextHandler(logs, nil))})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = b.Close() })
	text := "bootstrap.servers=" + b.Addr().String() + "\nsecurity.protocol=SSL\nssl.truststore.location=" +
		at("server.trusted.jks") + "\nssl.truststore.password=hunter22\n" +
		"ssl.keystore.location=" + at("client.keystore.jks") + "\nssl.keystore.password=hunter22\nssl.key.password=hunter22\n"
	if err := os.WriteFile(at("client.properties"), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), helloLimit)
	defer cancel()
	args := jvm(jars, "Hello", at("client.properties"), "hello")
	args[1] += ":" + javaClasses
	if err := outcomeOf(ctx, exec.CommandContext(ctx, "java", args...)); err != nil {
		t.Errorf("%v\n%s", err, logs)
	}
}
