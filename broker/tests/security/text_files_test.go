package security

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/security/certs"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
)

// TestFilesWithByteOrderMarks saves every file of a broker and a client with a byte-order mark and CR line endings.
func TestFilesWithByteOrderMarks(t *testing.T) {
	t.Parallel()
	dir, _ := harness.NewCerts(t)
	if _, err := certs.Client(dir, "alice", time.Now()); err != nil {
		t.Fatal(err)
	}
	save := func(name, text string) string {
		path := filepath.Join(dir, "marked-"+name)
		if err := os.WriteFile(path, []byte("\ufeff"+strings.ReplaceAll(text, "\n", "\r")), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	resave := func(name string) string {
		text, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil {
			t.Fatal(err)
		}
		return save(name, string(text))
	}
	ca := resave(certs.CAFile)
	b := harness.Start(t, harness.MemDir(t), "listeners=SASL_SSL://127.0.0.1:0", "listener.name.sasl_ssl.ssl.client.auth=required",
		"tls.cert.file="+resave(certs.ServerFile), "tls.key.file="+resave(certs.ServerKeyFile), "tls.ca.file="+ca,
		"bootstrap.user.file="+save("users", "alice:secret\nbob:other\n"),
		"http.listeners=http://127.0.0.1:0", "http.token.file="+save("token", "abc\n"))

	c, err := admin.Connect(admin.Options{
		Brokers: []string{b.Endpoint}, Timeout: harness.Timeout, CAFile: ca, CertFile: resave("alice.pem"), KeyFile: resave("alice.key"),
		User: "alice", PasswordFile: save("password", "secret\n"),
	})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if _, err := c.Brokers(t.Context()); err != nil {
		t.Error(err)
	}

	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+b.HTTPAddr().String()+"/metrics", nil)
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Authorization", "Bearer abc")
	req.Close = true
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		t.Errorf("metrics with the token: %s", resp.Status)
	}
}
