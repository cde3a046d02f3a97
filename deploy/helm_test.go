//go:build e2e && linux

package deploy

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/streambus/streambus/tools/testenv"
)

const (
	podDomain      = "streambus-brokers." + namespace + ".svc"
	externalDomain = "kafka.test"
	password       = "password-of-admin"
)

// The chart's cluster, with TLS, users, zones and external access, goes through what Kubernetes does to it. Meanwhile a
// producer with acks=all sees no error, and afterwards each of its records is there once.
func TestChartOnKubernetes(t *testing.T) {
	if !testenv.Nightly() {
		t.Skip("takes minutes; runs with TEST_NIGHTLY=1")
	}
	if !isolated(t) {
		return
	}
	r := install(t)
	client := r.connect()
	l := startLoad(t, client)
	for _, step := range []struct {
		name string
		run  func(*release, *load)
	}{
		{"a rolling update", (*release).rollingUpdate},
		{"an update while a pod is pending", (*release).updateWhilePending},
		{"an eviction while a broker lags", (*release).evictWhileLagging},
		{"3, 5 and 3 brokers", (*release).scale},
	} {
		began := time.Now()
		l.more()
		step.run(r, l)
		if t.Failed() {
			t.Fatalf("%s has failed", step.name)
		}
		t.Logf("%s: %v; the slowest write so far took %v", step.name, time.Since(began).Round(time.Second), l.slowest())
	}
	l.verify()

	// The hooks must not wait for each other, which would take stopWaitSeconds.
	if err := r.helm("uninstall", "streambus"); err != nil {
		t.Fatal(err)
	}
	testenv.Eventually(t, "all pods are gone", func() bool {
		var list struct{ Items []pod }
		return r.call("GET", podsPath, "", &list) == nil && len(list.Items) == 0
	})
}

// isolated reports whether the test runs in its own network and mount namespaces, where the pods' names resolve.
// Otherwise it runs the test there, and returns false.
func isolated(t *testing.T) bool {
	const marker = "TEST_ISOLATED"
	if os.Getenv(marker) == "" {
		installed(t, "helm", "helm")
		installed(t, "kubernetes", "kube-apiserver")
		if os.Geteuid() != 0 {
			t.Skip("needs root, for namespaces")
		}
		cmd := exec.CommandContext(t.Context(), "unshare", "--net", "--pid", "--fork", "--kill-child", "--mount-proc",
			os.Args[0], "-test.run=^"+t.Name()+"$", "-test.v", "-test.timeout=30m")
		cmd.Env = append(os.Environ(), marker+"=1", "TEST_BIN="+filepath.Dir(testenv.Program(t, "streambus")))
		out, err := cmd.CombinedOutput()
		t.Logf("\n%s", strings.ReplaceAll("\n"+string(out), "\n", "\n| "))
		if err != nil {
			t.Error(err)
		}
		return false
	}
	hosts, file := "127.0.0.1 localhost\n", filepath.Join(t.TempDir(), "hosts")
	for n := range 5 {
		hosts += fmt.Sprintf("%s streambus-%d.%s streambus-%[2]d.%[4]s\n", podIP(n), n, podDomain, externalDomain)
	}
	if err := os.WriteFile(file, []byte(hosts), 0o644); err != nil {
		t.Fatal(err)
	}
	if err := syscall.Mount(file, "/etc/hosts", "", syscall.MS_BIND, ""); err != nil {
		t.Fatal(err)
	}
	if _, err := output(exec.Command("ip", "link", "set", "lo", "up")); err != nil {
		t.Fatal(err)
	}
	return true
}

// release is the installed chart.
type release struct {
	*kubelet
	ca string // PEM
}

func install(t *testing.T) *release {
	r := &release{kubelet: startKubelet(startControlPlane(t), testenv.Program(t, "streambus"))}
	certs := filepath.Join(r.dir, "certs")
	if _, err := output(exec.Command(r.program, "tls", "init", certs, "--host", "*."+podDomain, "--host", "*."+externalDomain)); err != nil {
		t.Fatal(err)
	}
	r.ca = text(t, certs+"/ca.pem")
	r.createSecret("tls", map[string]string{"ca.crt": r.ca, "tls.crt": text(t, certs+"/server.pem"), "tls.key": text(t, certs+"/server.key")})
	r.createSecret("users", map[string]string{"users": "admin:" + password, "admin-password": password})
	values := r.write("values.yaml", `
tls: {secretName: tls}
users: {secretName: users}
zones: {enabled: true, podLabel: topology.kubernetes.io/zone} # this version of Kubernetes needs a feature gate for it
external: {enabled: true, domain: `+externalDomain+`}
scaling: {throttle: 50MB}
config: {commit.log.file.bytes: 16777216}
`)
	if err := r.helm("install", "streambus", chart, "--values", values); err != nil {
		t.Fatal(err)
	}
	r.awaitRollout(3)
	if brokers := r.overview().Brokers; brokers[1].Rack != "zone-1" {
		t.Fatalf("the brokers do not know their zones: %+v", brokers)
	}
	r.exec("topic", "create", "orders", "--partitions", "10")
	return r
}

// connect returns a client of the external listener.
func (r *release) connect() *kgo.Client {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(r.ca))
	var seeds []string
	for n := range 3 {
		seeds = append(seeds, fmt.Sprintf("streambus-%d.%s:9094", n, externalDomain))
	}
	return newClient(r.t, kgo.SeedBrokers(seeds...), kgo.DialTLSConfig(&tls.Config{RootCAs: roots}),
		kgo.SASL(scram.Auth{User: "admin", Pass: password}.AsSha512Mechanism()))
}

// exec runs a command as `kubectl exec streambus-2` would, and returns its output.
func (r *release) exec(args ...string) string {
	r.t.Helper()
	out, err := output(exec.Command(r.program, append(args, "--timeout=1m", "--data-dir", r.claimDir("data-streambus-2"))...))
	if err != nil {
		r.t.Fatalf("%v: %v", args, err)
	}
	return out
}

// broker is a row of `streambus cluster`.
type broker struct {
	Rack, State    string
	Copies, Behind int
}

func (r *release) overview() (o struct {
	Brokers []broker
	Remarks []string
}) {
	r.t.Helper()
	if err := json.Unmarshal([]byte(r.exec("cluster", "--format=json")), &o); err != nil {
		r.t.Fatal(err)
	}
	return o
}

func (r *release) upgrade(set string) {
	r.t.Helper()
	if err := r.helm("upgrade", "streambus", chart, "--reuse-values", "--set", set); err != nil {
		r.t.Fatal(err)
	}
}

// awaitRollout waits like `kubectl rollout status`, and then until the cluster has no warning.
func (r *release) awaitRollout(replicas int) {
	r.t.Helper()
	for updated := 1; updated <= replicas; updated++ { // each pod may take its time
		testenv.Eventually(r.t, fmt.Sprint(updated, " pods are updated, and all are ready"), func() bool {
			var s struct {
				Metadata struct{ Generation int }
				Status   struct{ ObservedGeneration, Replicas, ReadyReplicas, UpdatedReplicas int }
			}
			err := r.call("GET", "/apis/apps/v1/namespaces/"+namespace+"/statefulsets/streambus", "", &s)
			return r.t.Failed() || err == nil && s.Status.ObservedGeneration == s.Metadata.Generation && s.Status.UpdatedReplicas >= updated &&
				(updated < replicas || s.Status.Replicas == replicas && s.Status.ReadyReplicas == replicas)
		})
	}
	testenv.Eventually(r.t, "the cluster has no warning", func() bool { return len(r.overview().Remarks) == 0 })
}

// evict asks to evict a pod, as `kubectl drain` does. The disruption budget may refuse.
func (r *release) evict(name string) error {
	return r.call("POST", podsPath+"/"+name+"/eviction",
		fmt.Sprintf(`{"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": %q}}`, name), nil)
}

// checkHeldBack calls stop, and requires that the pod's hook then keeps its broker running, so that writes succeed.
func (r *release) checkHeldBack(name string, l *load, stop func()) {
	r.t.Helper()
	before, logged := r.process(name), len(r.log(name+"-preStop"))
	stop()
	testenv.Eventually(r.t, "the hook of "+name+" waits", func() bool {
		return r.process(name) != before || strings.Contains(r.log(name + "-preStop")[logged:], "fewer in-sync replicas")
	})
	l.more()
	if r.process(name) != before {
		r.t.Fatalf("%s was stopped", name)
	}
}

func (r *release) rollingUpdate(*load) {
	r.upgrade(`config.log\.retention\.hours=48`)
	r.awaitRollout(3)
	if got := r.exec("config", "get", "--broker", "0", "log.retention.hours"); !strings.Contains(got, " 48 ") {
		r.t.Errorf("the new setting is not in effect: %s", got)
	}
}

// With podManagementPolicy: Parallel, Kubernetes starts an update at the last pod although the first is down.
func (r *release) updateWhilePending(l *load) {
	r.hold("streambus-0")
	testenv.Eventually(r.t, "pod 0 is evicted", func() bool { return r.evict("streambus-0") == nil })
	testenv.Eventually(r.t, "broker 0 is down", func() bool { return r.process("streambus-0") == nil && r.overview().Brokers[0].State == "away" })
	if err := r.evict("streambus-1"); err == nil || !strings.Contains(err.Error(), "disruption budget") {
		r.t.Fatalf("a second eviction: %v", err)
	}
	r.checkHeldBack("streambus-2", l, func() { r.upgrade(`config.log\.retention\.hours=24`) })
	r.hold("")
	r.awaitRollout(3)
}

// A broker that lags is ready, so the disruption budget allows the eviction of another.
func (r *release) evictWhileLagging(l *load) {
	const rate = "follower.replication.throttled.rate"
	r.exec("topic", "create", "bulk", "--partitions", "1", "--config", "follower.replication.throttled.replicas=*")
	r.exec("config", "set", "--broker", "0", rate+"=1")
	paused := r.process("streambus-0")
	_ = paused.Signal(syscall.SIGSTOP) // if it fails, the next step does
	testenv.Eventually(r.t, "broker 0 is fenced", func() bool { return r.overview().Brokers[0].State == "away" })
	for range 8 {
		if err := l.client.ProduceSync(r.t.Context(), &kgo.Record{Topic: "bulk", Value: make([]byte, 900_000)}).FirstErr(); err != nil {
			r.t.Fatal(err)
		}
	}
	_ = paused.Signal(syscall.SIGCONT)
	old := r.process("streambus-1")
	r.checkHeldBack("streambus-1", l, func() {
		testenv.Eventually(r.t, "the budget allows an eviction", func() bool { return r.evict("streambus-1") == nil })
	})
	r.exec("config", "unset", "--broker", "0", rate)
	testenv.Eventually(r.t, "pod 1 is replaced", func() bool { now := r.process("streambus-1"); return now != nil && now != old })
	r.awaitRollout(3)
}

// scale grows the cluster and shrinks it again, twice: the second time, the new pods find their old volumes.
func (r *release) scale(l *load) {
	first := r.process("streambus-0")
	for _, replicas := range []int{5, 3, 5, 3} {
		r.upgrade(fmt.Sprint("replicas=", replicas))
		r.awaitRollout(replicas)
		l.more()
		o := r.overview()
		if len(o.Brokers) != replicas || slices.ContainsFunc(o.Brokers, func(b broker) bool { return b.Copies == 0 }) {
			r.t.Errorf("with %d replicas: %+v", replicas, o)
		}
	}
	if r.process("streambus-0") != first {
		r.t.Error("scaling has restarted a broker")
	}
}
