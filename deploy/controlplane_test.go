//go:build e2e && linux

package deploy

import (
	"bytes"
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/streambus/streambus/tools/testenv"
)

const (
	apiServer = "https://127.0.0.1:6443"
	apiToken  = "test"
	namespace = "apps"
	podsPath  = "/api/v1/namespaces/" + namespace + "/pods"
)

// controlPlane is a real etcd, kube-apiserver and kube-controller-manager. They use their default ports, so the test
// must have its own network namespace.
type controlPlane struct {
	t          *testing.T
	dir        string
	kubeconfig string
	client     *http.Client
}

func startControlPlane(t *testing.T) *controlPlane {
	t.Helper()
	c := &controlPlane{t: t, dir: testenv.MemDir(t)}
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	keyFile := c.write("accounts.key", string(pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)})))
	c.start("etcd", "--data-dir="+filepath.Join(c.dir, "etcd"))
	c.start("kube-apiserver", "--etcd-servers=http://127.0.0.1:2379", "--cert-dir="+c.dir,
		"--bind-address=127.0.0.1", "--advertise-address=127.0.0.1", "--endpoint-reconciler-type=none",
		"--service-cluster-ip-range=10.0.0.0/24", "--service-account-issuer="+apiServer,
		"--service-account-key-file="+keyFile, "--service-account-signing-key-file="+keyFile,
		"--token-auth-file="+c.write("tokens.csv", apiToken+",test,test,system:masters\n"),
		"--watch-cache=false", "--disable-admission-plugins=ServiceAccount", "--feature-gates=PodTopologyLabelsAdmission=true")
	ca, roots := filepath.Join(c.dir, "apiserver.crt"), x509.NewCertPool()
	testenv.Eventually(t, "the API server has a certificate", func() bool {
		_, keyErr := os.Stat(filepath.Join(c.dir, "apiserver.key")) // it is written last
		certs, _ := os.ReadFile(ca)
		return keyErr == nil && roots.AppendCertsFromPEM(certs)
	})
	c.client = &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, MaxIdleConnsPerHost: 16}}
	t.Cleanup(c.client.CloseIdleConnections)
	testenv.Eventually(t, "the API server is ready", func() bool { return c.call("GET", "/readyz", "", nil) == nil })
	c.kubeconfig = c.write("kubeconfig", fmt.Sprintf(`{apiVersion: v1, kind: Config, current-context: test,
 clusters: [{name: test, cluster: {server: %q, certificate-authority: %q}}], users: [{name: test, user: {token: %s}}],
 contexts: [{name: test, context: {cluster: test, user: test, namespace: %s}}]}`, apiServer, ca, apiToken, namespace))
	c.start("kube-controller-manager", "--kubeconfig="+c.kubeconfig, "--leader-elect=false", "--secure-port=0",
		"--controllers=statefulset,job,disruption,garbagecollector")
	c.create("/api/v1/namespaces",
		fmt.Sprintf(`{"metadata": {"name": %q, "labels": {"pod-security.kubernetes.io/enforce": "restricted"}}}`, namespace))
	return c
}

// write creates a file in the test's directory, and returns its path.
func (c *controlPlane) write(name, content string) string {
	path := filepath.Join(c.dir, name)
	err := os.MkdirAll(filepath.Dir(path), 0o700)
	if err == nil {
		err = os.WriteFile(path, []byte(content), 0o600)
	}
	if err != nil {
		c.t.Error(err)
	}
	return path
}

// logTo appends a program's output to a file, whose end a failed test prints.
func (c *controlPlane) logTo(name string, cmd *exec.Cmd) {
	f, err := os.OpenFile(filepath.Join(c.dir, name+".log"), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		c.t.Error(err)
		return
	}
	cmd.Stdout, cmd.Stderr = f, f
	c.t.Cleanup(func() {
		_ = f.Close() // only the program wrote to it
		if log := c.log(name); c.t.Failed() && log != "" {
			c.t.Logf("end of the log of %s:\n%s", name, log[max(0, len(log)-2000):])
			_ = os.Remove(f.Name()) // so that it is printed once
		}
	})
}

// log returns what a program has written so far.
func (c *controlPlane) log(name string) string {
	log, _ := os.ReadFile(filepath.Join(c.dir, name+".log")) // it may not have started yet
	return string(log)
}

func (c *controlPlane) start(name string, args ...string) {
	c.t.Helper()
	cmd := exec.CommandContext(c.t.Context(), installed(c.t, "kubernetes", name), args...)
	c.logTo(name, cmd)
	if err := cmd.Start(); err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() { _ = cmd.Wait() }) // the context has killed it
}

// call sends a JSON request to the API server, and decodes the response into result unless that is nil.
func (c *controlPlane) call(method, path, body string, result any) error {
	req, err := http.NewRequestWithContext(c.t.Context(), method, apiServer+path, bytes.NewBufferString(body))
	if err != nil {
		return err
	}
	req.Header.Set("Authorization", "Bearer "+apiToken)
	req.Header.Set("Content-Type", "application/json")
	if method == "PATCH" {
		req.Header.Set("Content-Type", "application/merge-patch+json")
	}
	resp, err := c.client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	data, err := io.ReadAll(resp.Body)
	switch {
	case resp.StatusCode >= 300:
		return fmt.Errorf("%s %s: %s: %s", method, path, resp.Status, data)
	case err != nil || result == nil:
		return err
	}
	return json.Unmarshal(data, result)
}

func (c *controlPlane) create(path, object string) {
	c.t.Helper()
	if err := c.call("POST", path, object, nil); err != nil {
		c.t.Fatal(err)
	}
}

func (c *controlPlane) createSecret(name string, files map[string]string) {
	c.t.Helper()
	data, _ := json.Marshal(files) // strings always marshal
	c.create("/api/v1/namespaces/"+namespace+"/secrets", fmt.Sprintf(`{"metadata": {"name": %q}, "stringData": %s}`, name, data))
}

// helm runs Helm against the API server.
func (c *controlPlane) helm(args ...string) error {
	cmd := exec.CommandContext(c.t.Context(), installed(c.t, "helm", "helm"), args...)
	cmd.Env = []string{"KUBECONFIG=" + c.kubeconfig, "HOME=" + c.dir}
	_, err := output(cmd)
	return err
}
