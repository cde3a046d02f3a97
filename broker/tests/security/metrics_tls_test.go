package security

import (
	"crypto/tls"
	"net"
	"net/http"
	"path/filepath"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/security/certs"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A client certificate can replace the token if its principal may describe the cluster. Probes need neither.
func TestMetricsByCertificate(t *testing.T) {
	t.Parallel()
	b, _, as := harness.StartMTLS(t, "http.listeners=https://:0", "http.client.certificates.enable=true")
	_, port, _ := net.SplitHostPort(b.HTTPAddr().String())
	ask := func(c *tls.Config, path string) int {
		t.Helper()
		web := &http.Client{Timeout: harness.Timeout, Transport: &http.Transport{TLSClientConfig: c, DisableKeepAlives: true}}
		resp, err := web.Get("https://localhost:" + port + path)
		if err != nil {
			t.Fatal(err)
		}
		resp.Body.Close()
		return resp.StatusCode
	}
	admin, prometheus := as("admin"), as("prometheus")
	anonymous := admin.Clone()
	anonymous.Certificates = nil
	for _, x := range []struct {
		who  string
		c    *tls.Config
		path string
		want int
	}{
		{"anonymous", anonymous, "/readyz", 200}, {"anonymous", anonymous, "/metrics", 403}, {"a super user", admin, "/metrics", 200},
		{"a user without permission", prometheus, "/metrics", 403},
	} {
		if got := ask(x.c, x.path); got != x.want {
			t.Errorf("%s, %s: %d, want %d", x.who, x.path, got, x.want)
		}
	}
	b.WantLog(`audit.request="GET /metrics" audit.operation=describe audit.resource=cluster`)
	b.WantLog(`audit.allow_it="streambus acl create --allow User:CN=prometheus --operation describe --cluster"`)
	rule := kadm.NewACLs().Clusters().Operations(kmsg.ACLOperationDescribe).Allow("User:CN=prometheus").AllowHosts()
	if made, err := kadm.NewClient(b.Client(kgo.DialTLSConfig(admin))).CreateACLs(t.Context(), rule); err != nil ||
		len(made) != 1 || made[0].Err != nil {
		t.Fatal(made, err)
	}
	if got := ask(prometheus, "/metrics/kafka"); got != 200 {
		t.Errorf("with the ACL: %d", got)
	}

	other, _ := harness.NewCerts(t)
	made, err := certs.Client(other, "admin", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	untrusted := harness.LoadKeyPair(t, filepath.Join(other, made[0]), filepath.Join(other, made[1]))
	anonymous.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &untrusted, nil }
	web := &http.Client{Timeout: harness.Timeout, Transport: &http.Transport{TLSClientConfig: anonymous, DisableKeepAlives: true}}
	if resp, err := web.Get("https://localhost:" + port + "/metrics"); err == nil {
		resp.Body.Close()
		t.Errorf("an admin certificate from another CA gets status %d", resp.StatusCode)
	}
}
