package security

import (
	"crypto/tls"
	"encoding/pem"
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/streambus/streambus/broker"
	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/security/certs"
	"github.com/streambus/streambus/broker/internal/server/override"
	"github.com/streambus/streambus/broker/internal/testsupport/buckettest"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/streambus/streambus/wire"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
)

const withProbes = "http.listeners=http://127.0.0.1:0"

// mountSecret makes path a link to dir in one step, as the kubelet does.
func mountSecret(t *testing.T, path, dir string) {
	t.Helper()
	if err := errors.Join(os.Symlink(dir, path+".next"), os.Rename(path+".next", path)); err != nil {
		t.Fatal(err)
	}
}

// startWithSecrets starts a cluster with inter-broker TLS. Each broker has its own mount of the files in dir.
func startWithSecrets(t *testing.T, dir string, set ...string) (c *harness.Cluster, mounts []string) {
	t.Helper()
	c = harness.NewCluster(t, harness.MemDir, append(set, "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,BROKERS:SSL", withProbes)...)
	for i := range c.Settings {
		at := filepath.Join(t.TempDir(), "secret")
		mountSecret(t, at, dir)
		mounts = append(mounts, at)
		c.Settings[i] = append(c.Settings[i], "tls.cert.file="+filepath.Join(at, certs.ServerFile),
			"tls.key.file="+filepath.Join(at, certs.ServerKeyFile), "tls.ca.file="+filepath.Join(at, certs.CAFile))
	}
	return c.StartAll(), mounts
}

func metricOf(b *harness.Broker, sample string) string {
	b.T.Helper()
	_, body := harness.HTTPGet(b.T, b.HTTPAddr(), "/metrics")
	return harness.Sample(b.T, body, sample)
}

// awaitRemark waits until `streambus cluster` has a remark with this text, or has none.
func awaitRemark(b *harness.Broker, text string, listed bool) {
	b.T.Helper()
	adm := harness.Connect(b.T, b.Endpoint)
	testenv.Eventually(b.T, "the remarks agree about "+text, func() bool {
		o, err := adm.Overview(b.T.Context())
		return err == nil && slices.ContainsFunc(o.Remarks, func(r string) bool { return strings.Contains(r, text) }) == listed
	})
}

func hasKeyring(b *harness.Broker) bool {
	_, err := disk.ReadFile(harness.DiskOf(b.Dir), filepath.Join(b.Dir, "inter-broker.keyring"), 1<<20)
	return err == nil
}

// Each broker gets a new certificate, key and CA at another moment, with restarts in between. Then the old CA is revoked.
func TestClusterReplacesCA(t *testing.T) {
	t.Parallel()
	old, trustingOld := harness.NewCerts(t)
	next, _ := harness.NewCerts(t)
	// A broker that starts must not apply this period before it has read the dynamic one.
	c, mounts := startWithSecrets(t, old, "inter.broker.ca.grace.ms=1")
	setGrace := func(ms string) {
		t.Helper()
		adm := harness.Connect(t, c.Brokers[0].Endpoint)
		testenv.Eventually(t, "the grace period is set", func() bool { // a revocation may close the connection of its response
			_, err := adm.AlterSettings(t.Context(), admin.Resource{}, map[string]string{"inter.broker.ca.grace.ms": ms}, nil, false)
			return err == nil
		})
	}
	setGrace("3600000")
	for i, b := range c.Brokers {
		adm := harness.Connect(t, b.Endpoint)
		testenv.Eventually(t, "the broker has the period", func() bool {
			all, err := adm.Settings(t.Context(), admin.Resource{Broker: strconv.Itoa(i + 1)}, true, "inter.broker.ca.grace.ms")
			return err == nil && len(all) == 1 && all[0].Value == "3600000"
		})
		if hasKeyring(b) {
			t.Errorf("broker %d stores the key that it uses", i+1)
		}
	}
	cl := c.Client(kgo.DefaultProduceTopic("orders"))
	harness.CreateReplicated(t, kadm.NewClient(cl), 3, "orders")
	restart := func(i int) {
		t.Helper()
		c.Brokers[i].Stop()
		c.Start(i)
		if err := cl.ProduceSync(harness.Context(t), kgo.StringRecord("x")).FirstErr(); err != nil {
			t.Fatal(err)
		}
		harness.AwaitFullISR(t, kadm.NewClient(cl), "orders")
	}
	const until = `streambus_tls_replaced_ca_expiry_timestamp_seconds{listener="BROKERS"}`
	mountSecret(t, mounts[0], next)
	c.Brokers[0].Reload()
	c.Brokers[0].WantLog("the inter-broker CA was replaced", "until=")
	stated := metricOf(c.Brokers[0], until)
	mountSecret(t, mounts[1], next)
	restart(1) // it has not reloaded
	restart(2) // it has the old files
	restart(0)
	if got := metricOf(c.Brokers[0], until); got != stated || got == "0" {
		t.Errorf("the old CA is trusted until %s, and after a restart until %s", stated, got)
	}
	c.Brokers[0].AwaitReason(200, "replaced_ca_trusted", true)
	mountSecret(t, mounts[2], next)
	c.Brokers[2].Reload()

	impostor := trustingOld.Clone()
	impostor.InsecureSkipVerify = true // It does not name the CAs that it trusts, so the broker presents its new certificate.
	impostor.Certificates = []tls.Certificate{harness.LoadKeyPair(t, filepath.Join(old, certs.ServerFile),
		filepath.Join(old, certs.ServerKeyFile))}
	open, err := tls.Dial("tcp", c.Brokers[0].Address("BROKERS").String(), impostor)
	if err != nil {
		t.Fatal(err)
	}
	defer open.Close()
	responds := func(c *tls.Conn) bool {
		_ = c.SetDeadline(time.Now().Add(harness.Timeout))
		_, err := c.Write(wire.AppendRequestFrame(nil, wire.RequestHeader{}, &wire.APIVersionsRequest{}))
		if err == nil {
			_, err = wire.ReadFrame(c, 1<<20, nil)
		}
		return err == nil
	}
	if !responds(open) {
		t.Fatal("the old CA is not trusted during the grace period")
	}
	setGrace("0")
	testenv.Eventually(t, "the connection of the old CA is closed", func() bool { return !responds(open) })
	impostor.InsecureSkipVerify = true // only the broker may fail the handshake
	for i, b := range c.Brokers {
		b.AwaitReason(200, "replaced_ca_trusted", false)
		if conn, err := tls.Dial("tcp", b.Address("BROKERS").String(), impostor); err == nil {
			if responds(conn) {
				t.Errorf("broker %d admits the revoked CA", i+1)
			}
			conn.Close()
		}
		b.WantLog("the grace period of a replaced inter-broker CA has ended")
		if hasKeyring(b) {
			t.Errorf("broker %d keeps its keys", i+1)
		}
	}
	restart(1)
}

// A broker that cannot join because of its certificate reloads the files while it waits.
func TestWaitingBrokerReloadsCertificate(t *testing.T) {
	t.Parallel()
	dir, _ := harness.NewCerts(t)
	unrelated, _ := harness.NewCerts(t)
	c, mounts := startWithSecrets(t, dir, "inter.broker.ca.grace.ms=0")
	c.Brokers[2].Stop()
	mountSecret(t, mounts[2], unrelated)
	started := make(chan error, 1)
	go func() {
		_, err := harness.TryStart(t.Context(), t, broker.Options{}, c.Dirs[2], c.Settings[2]...)
		started <- err
	}()
	c.Brokers[0].WantLog("TLS handshake", "certificate")
	mountSecret(t, mounts[2], dir)
	if err := <-started; err != nil {
		t.Fatal(err)
	}
}

func TestExpiredCertificateShowsInHealth(t *testing.T) {
	testenv.RealTime(t)
	t.Parallel()
	dir := t.TempDir()
	renew := func(at time.Time) time.Time {
		t.Helper()
		until, _, err := certs.Renew(dir, nil, at)
		if err != nil {
			t.Fatal(err)
		}
		return until
	}
	if _, err := certs.Init(dir, nil, time.Now().AddDate(-3, 0, 0)); err != nil {
		t.Fatal(err)
	}
	renew(time.Now())
	c, _ := startWithSecrets(t, dir)
	b := c.Brokers[1]
	// The others keep their certificates until they reload, and then refuse the expired file.
	const expired = `streambus_tls_certificate_expired{listener="BROKERS"}`
	testenv.Eventually(t, "a certificate is loaded just before it expires", func() bool {
		until := renew(time.Now().UTC().AddDate(0, 0, -825).Add(2 * time.Second))
		b.Reload()
		return strings.Contains(b.Logs.String(), "until="+until.UTC().Format(time.RFC3339))
	})
	b.AwaitReason(200, "certificate_expired", true)
	b.Reload()
	b.WantLog("level=ERROR", "TLS certificate has expired", "listener=BROKERS")
	b.AwaitReason(200, "certificate_reload_failed", true)
	awaitRemark(c.Brokers[0], "new TLS connections on listener BROKERS fail", true)
	if got := metricOf(b, expired); got != "1" {
		t.Errorf("%s is %s", expired, got)
	}
	err := harness.Connect(t, c.Brokers[0].Endpoint).CanStop(t.Context(), 1, admin.StopOptions{})
	if !errors.Is(err, admin.ErrUnsafeToStop) || !strings.Contains(err.Error(), "expired at") {
		t.Errorf("can-stop: %v", err)
	}

	renew(time.Now())
	for _, b := range c.Brokers {
		b.Reload()
		b.AwaitReason(200, "certificate_expired", false)
	}
	awaitRemark(c.Brokers[0], "certificate", false)
}

// A provider that needs a bearer token and has its own CA, as Kubernetes does, while both files rotate.
func TestSigningKeysFromProtectedEndpoint(t *testing.T) {
	t.Parallel()
	settings, token := harness.NewIssuer(t)
	keys, err := os.ReadFile(strings.TrimPrefix(settings[1], "sasl.oauthbearer.jwks.endpoint.url=file://"))
	if err != nil {
		t.Fatal(err)
	}
	var accepted atomic.Value
	accepted.Store("Bearer dummy-2")
	provider := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != accepted.Load() {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		_, _ = w.Write(keys)
	}))
	defer provider.Close()
	dir, _ := harness.NewCerts(t)
	caFile, tokenFile := filepath.Join(dir, certs.CAFile), filepath.Join(dir, "token")
	put := func(path string, content []byte) {
		t.Helper()
		if err := errors.Join(os.WriteFile(path+".next", content, 0o600), os.Rename(path+".next", path)); err != nil {
			t.Fatal(err)
		}
	}
	put(tokenFile, []byte("dummy-1\n"))
	settings[1] = "sasl.oauthbearer.jwks.endpoint.url=" + provider.URL
	b := harness.StartSASL(t, harness.MemDir(t), append(settings, withProbes, "sasl.oauthbearer.jwks.endpoint.refresh.ms=1000",
		"sasl.oauthbearer.jwks.ca.file="+caFile, "sasl.oauthbearer.jwks.token.file="+tokenFile)...)
	const count = `streambus_oauth_signing_keys{listener="SASL_PLAINTEXT"}`
	b.AwaitReason(503, "signing_keys_missing", true)
	b.WantLog("there are no signing keys", "unknown authority")
	if got := metricOf(b.Broker, count); got != "0" {
		t.Errorf("%s is %s", count, got)
	}

	put(caFile, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: provider.Certificate().Raw}))
	awaitRemark(b.Broker, "no signing keys: unexpected HTTP status 401", true)
	put(tokenFile, []byte("dummy-2"))
	b.AwaitReason(200, "signing_keys_missing", false)

	accepted.Store("Bearer dummy-3")
	b.AwaitReason(200, "signing_keys_stale", true)
	if err := b.Authenticate(oauth.Auth{Token: token("streambus", time.Hour)}.AsMechanism()); err != nil {
		t.Error(err)
	}
	if got, failed := metricOf(b.Broker, count), metricOf(b.Broker, `streambus_oauth_refresh_failed{listener="SASL_PLAINTEXT"}`); got != "1" || failed != "1" {
		t.Errorf("%s keys, refresh failed: %s", got, failed)
	}
	if strings.Contains(b.Logs.String(), "dummy-") {
		t.Errorf("the log has the bearer token:\n%s", b.Logs)
	}
}

func TestFailedBucketCheckShowsInHealth(t *testing.T) {
	t.Parallel()
	store := buckettest.Wrap(new(buckettest.Memory))
	repair := store.Inject(buckettest.Fault{Ops: buckettest.Put, Fail: true})
	b := harness.StartOverridden(t, override.Parts{Bucket: store}, broker.Options{}, harness.MemDir(t), withProbes,
		"remote.storage.url=file://"+t.TempDir())
	b.AwaitReason(200, "bucket_check_failed", true)
	awaitRemark(b, buckettest.ErrInjected.Error(), true)
	if got := metricOf(b, "streambus_bucket_check_failed"); got != "1" {
		t.Errorf("streambus_bucket_check_failed is %s", got)
	}
	repair()
	b.AwaitReason(200, "bucket_check_failed", false)
}
