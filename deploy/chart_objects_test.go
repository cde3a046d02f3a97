//go:build e2e

package deploy

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

// object is a rendered Kubernetes object.
type object map[string]any

// at returns the value at a path of keys and indexes, or nil.
func (o object) at(path ...any) (value any) {
	value = o
	for _, step := range path {
		if list, ok := value.([]any); ok && step.(int) < len(list) {
			value = list[step.(int)]
		} else {
			fields, _ := value.(object)
			value = fields[fmt.Sprint(step)]
		}
	}
	return value
}

// objectsOf parses a chart's output into objects by "KIND NAME", which must be distinct.
func objectsOf(t *testing.T, out string) map[string]object {
	t.Helper()
	all := map[string]object{}
	for files := yaml.NewDecoder(strings.NewReader(out)); ; {
		var o object
		if err := files.Decode(&o); errors.Is(err, io.EOF) {
			return all
		} else if err != nil {
			t.Fatal(err)
		}
		name := fmt.Sprint(o.at("kind"), " ", o.at("metadata", "name"))
		if all[name] != nil {
			t.Errorf("two objects are %s", name)
		}
		all[name] = o
	}
}

// withAllValues renders the chart with testdata/all-values.yaml and more arguments.
func withAllValues(t *testing.T, args ...string) map[string]object {
	t.Helper()
	out, err := render(t, append([]string{"--kube-version=1.35.0", "--values=testdata/all-values.yaml"}, args...)...)
	if err != nil {
		t.Fatal(err)
	}
	return objectsOf(t, out)
}

// wantIn checks that a value, as fmt prints it, contains each text.
func wantIn(t *testing.T, value any, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if !strings.Contains(fmt.Sprint(value), text) {
			t.Errorf("no %q in %v", text, value)
		}
	}
}

// A parent chart, as `helm create` makes it, has two clusters as dependencies. Nothing shares a name or a selector.
func TestChartAsDependency(t *testing.T) {
	t.Parallel()
	helm, parent := installed(t, "helm", "helm"), filepath.Join(t.TempDir(), "shop")
	for _, command := range [][]string{{helm, "create", parent}, {"cp", "-rL", chart, parent + "/charts/"}} {
		if _, err := output(exec.Command(command[0], command[1:]...)); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.WriteFile(parent+"/Chart.yaml", []byte(text(t, parent+"/Chart.yaml")+`
dependencies:
  - {name: streambus, version: '>=0.0.0-0', condition: streambus.enabled}
  - {name: streambus, version: '>=0.0.0-0', alias: auditLog}
`), 0o644); err != nil {
		t.Fatal(err)
	}
	for set, names := range map[string][]string{
		"streambus.enabled=true,streambus.monitoring.enabled=true": {"shop-auditlog", "shop-streambus"},
		"streambus.enabled=false,auditLog.fullnameOverride=events": {"events"},
	} {
		out, err := output(exec.Command(helm, "template", "shop", parent, "--kube-version=1.35.0", "--set", set,
			"--set=streambus.insecure=true,auditLog.insecure=true"))
		if err != nil {
			t.Fatal(err)
		}
		var clusters []string
		for name, o := range objectsOf(t, out) {
			kind, name, _ := strings.Cut(name, " ")
			if kind == "StatefulSet" {
				clusters = append(clusters, name)
				wantIn(t, o.at("spec", "template"), name+"-0."+name+"-brokers.", "app.kubernetes.io/name:"+name+"]")
			}
			cluster := strings.TrimSuffix(name, "-brokers")
			if slices.Contains(names, cluster) && kind != "PrometheusRule" {
				wantIn(t, []any{o.at("spec", "selector"), o.at("spec", "podSelector")}, "map[app.kubernetes.io/name:"+cluster+"]")
			}
		}
		slices.Sort(clusters)
		if !slices.Equal(clusters, names) {
			t.Errorf("%s: the clusters are %v, want %v", set, clusters, names)
		}
	}
}

// Kubernetes refuses an upgrade that changes these fields, so they stay as released, whatever the values.
func TestChartKeepsImmutableFields(t *testing.T) {
	t.Parallel()
	set := withAllValues(t, `--set=podLabels.app\.kubernetes\.io/name=other`)["StatefulSet streambus"]
	got := fmt.Sprintln(set.at("spec", "selector"), set.at("spec", "serviceName"), set.at("spec", "volumeClaimTemplates"))
	if want := "map[matchLabels:map[app.kubernetes.io/name:streambus]] streambus-brokers [map[metadata:map[name:data] " +
		"spec:map[accessModes:[ReadWriteOnce] resources:map[requests:map[storage:1Ti]] storageClassName:fast]]]\n"; got != want {
		t.Errorf("%swant %s", got, want)
	}
	wantIn(t, set.at("spec", "template", "metadata", "labels"), "map[app.kubernetes.io/name:streambus team:streams]")
}

// scalingJob renders the hook that the chart creates only when it finds a running StatefulSet of another size.
func scalingJob(t *testing.T, args ...string) object {
	t.Helper()
	dir := t.TempDir()
	_, err := output(exec.Command("cp", "-rL", chart, dir))
	if err == nil {
		err = os.WriteFile(dir+"/streambus/templates/scaling.yaml",
			[]byte(`{{ include "streambus.job" (dict "root" $ "name" "drain" "hook" "pre-upgrade" "args" (list 3)) }}`), 0o644)
	}
	if err != nil {
		t.Fatal(err)
	}
	out, err := output(exec.Command(installed(t, "helm", "helm"), append([]string{"template", "streambus", dir + "/streambus",
		"--kube-version=1.35.0", "--values=testdata/all-values.yaml"}, args...)...))
	if err != nil {
		t.Fatal(err)
	}
	return objectsOf(t, out)["Job streambus-drain"]
}

func TestChartInAMesh(t *testing.T) {
	t.Parallel()
	const own = `--set-string=podAnnotations.sidecar\.istio\.io/nativeSidecar=false`
	wantIn(t, withAllValues(t, own)["StatefulSet streambus"].at("spec", "template", "metadata", "annotations"),
		"excludeInboundPorts:9093", "excludeOutboundPorts:9093", "skip-inbound-ports:9093", "skip-outbound-ports:9093",
		"proxy-enable-native-sidecar:true", "nativeSidecar:false", "example.com/team:streams")
	wantIn(t, scalingJob(t, own).at("spec", "template", "metadata"), "nativeSidecar:true", "proxy-enable-native-sidecar:true",
		"example.com/job:yes", "labels:map[app.kubernetes.io/name:streambus-drain team:operations]")
}

func TestChartWithTrustBundle(t *testing.T) {
	t.Parallel()
	for set, source := range map[string]string{
		"tls.trustBundle.configMapName=roots":                             "configMap:map[items:[map[key:bundle.pem path:ca.crt]] name:roots]",
		"tls.trustBundle.configMapName=,tls.trustBundle.secretName=roots": "secret:map[items:[map[key:bundle.pem path:ca.crt]] secretName:roots]",
	} {
		wantIn(t, withAllValues(t, "--set", set)["StatefulSet streambus"].at("spec", "template", "spec"), source,
			"name:STREAMBUS_TLS_CA_FILE value:/etc/streambus/trust/ca.crt", "mountPath:/etc/streambus/trust name:trust-bundle")
		wantIn(t, scalingJob(t, "--set", set).at("spec", "template", "spec", "volumes", 0), source, "name:tls")
	}
	wantIn(t, scalingJob(t, "--set", "tls.trustBundle=null").at("spec", "template", "spec", "volumes", 0),
		"secret:map[items:[map[key:ca.crt path:ca.crt]] secretName:tls]")
}

// A restore runs without brokers, and fills the volume that the StatefulSet gives the first of them.
// The guide's values mount the files that they name, and keep the mechanism that the jobs use.
func TestChartWithServiceAccountTokens(t *testing.T) {
	t.Parallel()
	_, values, _ := strings.Cut(text(t, "../docs/operations/kubernetes.md"), "### Service account tokens")
	file := filepath.Join(t.TempDir(), "values.yaml")
	if err := os.WriteFile(file, []byte(strings.TrimPrefix(strings.Split(values, "```")[1], "yaml")), 0o644); err != nil {
		t.Fatal(err)
	}
	pod := withAllValues(t, "--values", file)["StatefulSet streambus"].at("spec", "template", "spec").(object)
	dir := fmt.Sprint(pod.at("containers", 0, "volumeMounts", 4, "mountPath"))
	wantIn(t, pod.at("containers", 0, "args"), "jwks.token.file="+dir+"/token", "jwks.ca.file="+dir+"/ca.crt", "SCRAM-SHA-256,SCRAM-SHA-512")
	wantIn(t, pod.at("volumes"), "serviceAccountToken:map[path:token]", "kube-root-ca.crt")
}

func TestChartWarnsOfAnAdminWhoIsNoSuperUser(t *testing.T) {
	t.Parallel()
	for super, want := range map[string]bool{`"Group:ops"`: true, `["Group:ops","User:admin"]`: false, `"Group:ops; User:admin"`: false} {
		out, err := output(exec.Command(installed(t, "helm", "helm"), "install", "streambus", chart, "--dry-run=client",
			secrets, `--set-json=config={"super.users":`+super+"}"))
		if err != nil || strings.Contains(out, "lacks User:admin") != want {
			t.Errorf("%s: %v; want a warning: %t", super, err, want)
		}
	}
}

func TestChartRestores(t *testing.T) {
	t.Parallel()
	restoring := withAllValues(t, `--set=restore.enabled=true,restore.args={--at,2h},config.remote\.storage\.url=s3://backups/prod`,
		`--set=config.remote\.storage\.credentials=role`)
	if restoring["StatefulSet streambus"] != nil {
		t.Error("the brokers would start on empty volumes")
	}
	claim := restoring["PersistentVolumeClaim data-streambus-0"]
	wantIn(t, claim.at("metadata", "annotations"), "helm.sh/resource-policy:keep")
	wantIn(t, claim.at("spec"), fmt.Sprint(withAllValues(t)["StatefulSet streambus"].at("spec", "volumeClaimTemplates", 0, "spec")))
	wantIn(t, restoring["Job streambus-restore-1"].at("spec", "template"), "claimName:data-streambus-0", "name:streambus-restore ",
		"args:[restore s3://backups/prod --data-dir=/var/lib/streambus --credentials=role --at 2h]",
		"serviceAccountName:streambus", "name:AWS_REGION", "mountPath:/scratch", "fsGroup:10001")
}

// Prometheus evaluates the chart's rules, with other releases beside it.
func TestChartAlerts(t *testing.T) {
	t.Parallel()
	objects := withAllValues(t, "--namespace=shop", "--set=mirror.from=primary:9092")
	testRules(t, objects["PrometheusRule streambus"], `pod=~"streambus-[0-9]+"`, "testdata/alerts_test.yml")
	testRules(t, objects["PrometheusRule streambus-mirror"], `instance="streambus-mirror"`, "testdata/mirror_alerts_test.yml")
}

// testRules checks that every metric of a PrometheusRule has a selector, and runs a file of promtool's tests on it.
func testRules(t *testing.T, rules object, scope, tests string) {
	t.Helper()
	promtool, err := exec.LookPath("promtool")
	if err != nil {
		t.Skip("promtool is not installed (apt-get install prometheus)")
	}
	for _, rule := range rules.at("spec", "groups", 0, "rules").([]any) {
		for _, m := range selector.FindAllStringSubmatch(rule.(object)["expr"].(string), -1) {
			wantIn(t, m[0], `{namespace="shop",`+scope)
		}
	}
	written, err := yaml.Marshal(rules.at("spec"))
	dir := t.TempDir()
	if err = errors.Join(err, os.WriteFile(dir+"/rules.yml", written, 0o644),
		os.WriteFile(dir+"/test.yml", []byte(text(t, tests)), 0o644)); err != nil {
		t.Fatal(err)
	}
	if _, err := output(exec.Command(promtool, "test", "rules", dir+"/test.yml")); err != nil {
		t.Error(err)
	}
}

// mirror.from adds one mirror, which connects to the brokers as the jobs do, and which no selector takes for a broker.
func TestChartAsStandby(t *testing.T) {
	t.Parallel()
	if mirror := withAllValues(t)["Deployment streambus-mirror"]; mirror != nil {
		t.Errorf("without mirror.from there is %v", mirror)
	}
	objects := withAllValues(t, "--set=mirror.from=primary:9092,mirror.secretName=primary,mirror.args={--from-tls}")
	pod := objects["Deployment streambus-mirror"].at("spec", "template").(object)
	wantIn(t, pod.at("metadata", "labels"), "app.kubernetes.io/name:streambus-mirror")
	wantIn(t, pod.at("spec", "containers", 0), "[mirror --from=primary:9092 --quotas --http=:9647 --from-tls]", "containerPort:9647",
		"STREAMBUS_BOOTSTRAP_SERVERS", "STREAMBUS_SASL_PASSWORD_FILE", "mountPath:/etc/streambus/tls", "mountPath:/etc/streambus/source")
	wantIn(t, pod.at("spec", "volumes"), "secretName:primary", "secretName:users", "name:roots")
	wantIn(t, objects["PodMonitor streambus-mirror"], "release:prometheus", "replacement:streambus-mirror")
	wantIn(t, objects["NetworkPolicy streambus-mirror"], "kubernetes.io/metadata.name:monitoring")
}
