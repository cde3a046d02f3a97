//go:build e2e

package deploy

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// apiServerWith returns the arguments that make `helm template` ask a mock of the Kubernetes API. It knows the chart's
// default kinds, and holds one StatefulSet of three pods.
func apiServerWith(t *testing.T, name, serviceName string) []string {
	kinds := map[string]string{"v1": "Service", "apps/v1": "StatefulSet", "policy/v1": "PodDisruptionBudget",
		"networking.k8s.io/v1": "NetworkPolicy"}
	responses := map[string]any{
		"/version": object{"major": "1", "minor": "35", "gitVersion": "v1.35.0"},
		"/api":     object{"versions": []string{"v1"}},
		"/apis/apps/v1/namespaces/default/statefulsets/" + name: object{"apiVersion": "apps/v1", "kind": "StatefulSet",
			"metadata": object{"name": name}, "spec": object{"serviceName": serviceName, "replicas": 3}},
	}
	var groups []object
	for version, kind := range kinds {
		path := "/api/v1"
		if group, _, named := strings.Cut(version, "/"); named {
			path = "/apis/" + version
			groups = append(groups, object{"name": group, "versions": []object{{"groupVersion": version, "version": "v1"}}})
		}
		responses[path] = object{"groupVersion": version,
			"resources": []object{{"name": strings.ToLower(kind) + "s", "kind": kind, "namespaced": true}}}
	}
	responses["/apis"] = object{"groups": groups}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		if responses[r.URL.Path] == nil {
			w.WriteHeader(http.StatusNotFound)
		}
		_ = json.NewEncoder(w).Encode(responses[r.URL.Path]) // Helm reports a broken response
	}))
	t.Cleanup(server.Close)
	config := filepath.Join(t.TempDir(), "kubeconfig")
	if err := os.WriteFile(config, fmt.Appendf(nil, `{current-context: mock, contexts: [{name: mock, context: {cluster: mock}}],
  clusters: [{name: mock, cluster: {server: %q}}]}`, server.URL), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("KUBECACHEDIR", t.TempDir())
	return []string{"--kubeconfig", config, "--dry-run=server", "--disable-openapi-validation", "--is-upgrade"}
}

// A dependency that runs under the release's name keeps it, and so its volumes. The parent's own StatefulSet does not count.
func TestChartKeepsTheNameOfARunningDependency(t *testing.T) {
	parent := filepath.Join(t.TempDir(), "shop")
	err := os.MkdirAll(parent+"/charts", 0o755)
	if err == nil {
		err = os.WriteFile(parent+"/Chart.yaml", []byte("{apiVersion: v2, name: shop, version: 1.0.0}"), 0o644)
	}
	if err == nil {
		_, err = output(exec.Command("cp", "-rL", chart, parent+"/charts"))
	}
	if err != nil {
		t.Fatal(err)
	}
	for serviceName, want := range map[string]string{"shop-brokers": "shop", "shop": "shop-streambus"} {
		args := append([]string{"template", "shop", parent, "--set=streambus.insecure=true"}, apiServerWith(t, "shop", serviceName)...)
		out, err := output(exec.Command(installed(t, "helm", "helm"), args...))
		if err != nil {
			t.Fatal(err)
		}
		wantIn(t, objectsOf(t, out)["StatefulSet "+want].at("spec", "selector"), "map[app.kubernetes.io/name:"+want+"]")
	}
}

func TestChartRefusesToRestoreOverBrokers(t *testing.T) {
	_, err := render(t, append(apiServerWith(t, "streambus", "streambus-brokers"), secrets,
		`--set=restore.enabled=true,config.remote\.storage\.url=s3://backups`)...)
	wantIn(t, err, "would remove the running StatefulSet streambus")
}
