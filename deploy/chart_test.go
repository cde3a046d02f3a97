//go:build e2e

package deploy

import (
	"bytes"
	"errors"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

var rewrite = flag.Bool("rewrite", false, "render kubernetes.yaml from the chart")

const chart = "helm/streambus"

const manifestHeader = `# A StreamBus cluster of three brokers on Kubernetes 1.28 or later: the Helm chart with TLS, users and its other defaults.
# Do not edit it here; change the chart, and run make manifest.
#
# Create the Secrets streambus-tls and streambus-users as in docs/operations/kubernetes.md, and then run:
#
#   kubectl apply -f deploy/kubernetes.yaml
#   kubectl rollout status statefulset/streambus
#
# Applications in the namespace connect to streambus:9092 with SASL_SSL.
`

// secrets are the values that the chart requires.
const secrets = "--set=tls.secretName=streambus-tls,users.secretName=streambus-users"

// installed returns a program that `.ci/install GROUP` has installed, or else one on the PATH, or skips the test.
func installed(t *testing.T, group, name string) string {
	t.Helper()
	own, _ := filepath.Abs(filepath.Join("..", "bin", group, "bin", name)) // LookPath fails too if Abs does
	for _, candidate := range []string{own, name} {
		if path, err := exec.LookPath(candidate); err == nil {
			return path
		}
	}
	t.Skipf("%s is not installed (.ci/install %s)", name, group)
	return ""
}

// output runs a program and returns its standard output. The error includes the rest.
func output(cmd *exec.Cmd) (string, error) {
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		err = errors.Join(err, errors.New(string(out)+stderr.String()))
	}
	return string(out), err
}

func render(t *testing.T, args ...string) (string, error) {
	t.Helper()
	return output(exec.Command(installed(t, "helm", "helm"), append([]string{"template", "streambus", chart}, args...)...))
}

func TestManifestIsTheChartsDefault(t *testing.T) {
	t.Parallel()
	want, err := render(t, secrets)
	if err != nil {
		t.Fatal(err)
	}
	want = manifestHeader + want
	if *rewrite {
		if err := os.WriteFile("kubernetes.yaml", []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if text(t, "kubernetes.yaml") != want {
		t.Error("kubernetes.yaml differs from the chart; run make manifest")
	}
}

func TestChartWithAllValues(t *testing.T) {
	t.Parallel()
	values := []string{"--kube-version=1.35.0", "--values=testdata/all-values.yaml"}
	if _, err := output(exec.Command(installed(t, "helm", "helm"), append([]string{"lint", "--strict", chart}, values...)...)); err != nil {
		t.Error(err)
	}
	out, err := render(t, values...)
	if err != nil {
		t.Fatal(err)
	}
	kinds := map[any]int{}
	for _, o := range objectsOf(t, out) {
		kinds[o.at("kind")]++
	}
	if kinds["Service"] != 2+4 || kinds["PodMonitor"] != 1 || kinds["PrometheusRule"] != 1 || kinds["Job"] != 0 {
		t.Errorf("the objects are %v", kinds)
	}
	for _, want := range []string{
		`"--set=log.retention.bytes=100000000000"`, `"--set=sasl.enabled.mechanisms=SCRAM-SHA-512,PLAIN"`,
		"SASL_SSL:SASL_SSL,BROKERS:SSL,EXTERNAL:SASL_SSL", "EXTERNAL://$(POD_NAME).kafka.example.com:9094",
		"metadata.labels['topology.kubernetes.io/zone']", "alert: StreamBusDown", "$labels.instance",
		"terminationGracePeriodSeconds: 150", "--wait=60s", "streambus:1.2.3",
	} {
		if !strings.Contains(out, want) {
			t.Errorf("the manifests lack %s", want)
		}
	}
}

func TestChartRefusesMistakes(t *testing.T) {
	t.Parallel()
	for set, want := range map[string]string{
		"seccompProfile.type=Localhost":       "localhostProfile",
		"seccompProfile.localhostProfile=a":   "seccompProfile",
		"userID=0":                            "userID",
		"enabled=false":                       "condition",
		"fullnameOverride=Events":             "fullnameOverride",
		"restore.enabled=true":                "needs remote.storage.url",
		"tls.trustBundle.configMapName=roots": "needs tls.secretName",
		"tls.trustBundle.configMapName=a,tls.trustBundle.secretName=b": "not both",
		"replicas=2":                                        "replicas",
		"tls.secret=typo":                                   "secret",
		"config.log.retention.hours=1":                      "config",
		"zones.enabled=true":                                "needs Kubernetes 1.35",
		"external.enabled=true,external.insecure=true":      "external.domain is required",
		"external.enabled=true,external.domain=example.com": "needs tls.secretName and users.secretName",
	} {
		if _, err := render(t, "--kube-version=1.34.0", "--set=insecure=true", "--set", set); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v; want an error with %q", set, err, want)
		}
	}
}

func TestChartIsInsecureOnlyOnRequest(t *testing.T) {
	t.Parallel()
	const refusal = "set insecure=true"
	for set, want := range map[string]string{
		"replicas=3":                              refusal,
		"tls.secretName=tls":                      refusal,
		"users.secretName=users":                  refusal,
		"tls.secretName=tls,users.secretName=all": "SASL_SSL://:9092",
		"insecure=true":                           "PLAINTEXT://:9092",
		"external.insecure=true":                  "PLAINTEXT://:9092",
	} {
		out, err := render(t, "--set", set)
		wantIn(t, []any{out, err}, want)
	}
}

// Helm reads the numbers of a values file as floats, and a key without a value as the removal of its default.
func TestChartWithValuesFiles(t *testing.T) {
	t.Parallel()
	for values, want := range map[string]string{
		"config: {log.retention.ms: 9223372036854775807}":   "put it in quotes",
		"config: {log.retention.ms: '9223372036854775807'}": "--set=log.retention.ms=9223372036854775807",
		"userID: 1000650000":            "runAsUser: 1000650000\n        runAsGroup: 1000650000\n        fsGroup: 1000650000\n",
		"{userID: ~, groupID: 2000}":    "runAsUser: 10001\n        runAsGroup: 2000\n        fsGroup: 2000\n",
		"{userID: auto, groupID: 2000}": "runAsNonRoot: true\n        runAsGroup: 2000\n        fsGroup: 2000\n",
		"{mesh: ~, restore: ~, jobs: ~, podLabels: ~, tls: {trustBundle: ~}}": "kind: StatefulSet", // as after --reuse-values
		"config: {super.users: ['User:admin', 'Group:ops']}":                  "--set=super.users=User:admin;Group:ops",
		"userID: auto": "runAsNonRoot: true\n        fsGroupChangePolicy",
		"podAnnotations:\nmonitoring: {enabled: true, labels: ~}": "kind: PodMonitor",

		"seccompProfile: ~": "seccompProfile: {type: RuntimeDefault}",
		"seccompProfile: {type: Localhost, localhostProfile: a.json}": "{drop: [ALL]}\n            seccompProfile: " +
			`{"localhostProfile":"a.json","type":"Localhost"}`,
	} {
		file := filepath.Join(t.TempDir(), "values.yaml")
		if err := os.WriteFile(file, []byte(values), 0o644); err != nil {
			t.Fatal(err)
		}
		out, err := render(t, secrets, "--values", file)
		if err != nil {
			out = err.Error()
		}
		if !strings.Contains(out, want) {
			t.Errorf("%s: no %q in %s", values, want, out)
		}
	}
}
