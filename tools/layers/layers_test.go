package layers

import (
	_ "embed"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

//go:embed policy.txt
var policyText string

func policy(t *testing.T) *Policy {
	t.Helper()
	p, err := ParsePolicy(policyText)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func TestImportsFollowThePolicy(t *testing.T) {
	violations, files, err := policy(t).Check("../..")
	if err != nil {
		t.Fatal(err)
	}
	for _, v := range violations {
		t.Error(v)
	}
	if files < 100 {
		t.Fatalf("only %d files were checked: is this the project root?", files)
	}
}

// A rule that names a directory that has moved would silently stop applying.
func TestPolicyNamesExistingDirectories(t *testing.T) {
	p := policy(t)
	dirs := slices.Concat(joined(p.layers), joined(p.pure), joined(p.helpers))
	for dir, rule := range p.allowed {
		dirs = append(append(dirs, dir), rule...)
	}
	for _, rule := range p.only {
		dirs = append(dirs, rule...)
	}
	for _, dir := range dirs {
		_, err := os.Stat(filepath.Join("../..", strings.TrimPrefix(dir, "test:")))
		if err != nil && dir != "*" && dir != "test" {
			t.Errorf("policy.txt names %s, which does not exist", dir)
		}
	}
}

// TestEachKindOfRule plants a violation of each kind, to show that the policy test can fail. A case without a reason
// is an import that the policy must accept.
func TestEachKindOfRule(t *testing.T) {
	const m = Module + "/"
	for _, c := range []struct{ file, imports, why string }{
		{"internal/x/x.go", m + "wire", "internal may import"},
		{"internal/x/x_test.go", m + "tools/testenv", "internal may import"},
		{"engine/x.go", m + "wire", "engine may import"},
		{"engine/x_test.go", m + "broker/brokertest", "engine may import"},
		{"wire/x.go", m + "engine/batch", "wire may import"},
		{"wire/x_test.go", m + "engine/batch", ""},
		{"wire/x_test.go", m + "engine/disk", "wire may import"},
		{"loadscript/internal/runner/x.go", m + "broker", "loadscript may import"},
		{"loadscript/internal/runner/x.go", m + "engine/batch", "loadscript may import"},
		{"loadscript/internal/runner/x.go", m + "wire", "loadscript may import"},
		{"broker/x.go", m + "loadscript/internal/plan", "broker may import"},
		{"broker/admin/x.go", m + "broker/internal/cluster/meta", "admin may import"},
		{"broker/internal/console/web/x.go", m + "broker/internal/replicas/topics", "web may import"},
		{"scripts/x.go", m + "engine", "scripts may import"},
		{"newplace/x.go", m + "engine", "no rule"},

		{"broker/internal/tier/x.go", m + "broker/internal/server/api", "the layer tier is below server"},
		{"broker/internal/tier/x_test.go", m + "broker/internal/server/api", ""},
		{"loadscript/internal/report/x.go", m + "loadscript/internal/output", "the layer report is below output"},
		{"broker/internal/newplace/x.go", m + "broker/internal/base/clock", "add the new folder"},

		{"engine/internal/compact/x.go", m + "engine/disk", "only pure packages"},
		{"engine/internal/compact/x.go", m + "internal/humanize", ""},
		{"loadscript/internal/plan/x.go", m + "loadscript/internal/cluster/kclient", "only pure packages"},
		{"loadscript/internal/script/omb/x.go", m + "wire/client", ""},

		{"broker/x.go", m + "broker/internal/testsupport/harness", "test helper"},
		{"engine/x.go", m + "internal/testsupport/launch", "test helper"},
		{"tools/wiredump/x.go", m + "tools/testenv", "test helper"},
		{"broker/brokertest/x.go", m + "internal/testsupport/launch", ""},

		{"broker/internal/server/api/x.go", "github.com/twmb/franz-go/pkg/kmsg", "may be imported only in"},
		{"broker/internal/server/api/x_test.go", "github.com/twmb/franz-go/pkg/kmsg", ""},
		{"loadscript/internal/runner/x.go", "github.com/twmb/franz-go/pkg/kfake", "may be imported only in"},
		{"engine/internal/commit/x.go", "github.com/pawelgaczynski/giouring", "may be imported only in"},
		{"loadscript/internal/plan/x.go", "go.starlark.net/starlark", "may be imported only in"},
	} {
		root := t.TempDir()
		name := filepath.Join(root, c.file)
		if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte("package x\n\nimport _ \""+c.imports+"\"\n"), 0o644); err != nil {
			t.Fatal(err)
		}

		got, _, err := policy(t).Check(root)
		rejected := len(got) == 1 && strings.Contains(got[0], c.why) && strings.Contains(got[0], c.file+":3:")
		if err != nil || (c.why == "" && len(got) > 0) || (c.why != "" && !rejected) {
			t.Errorf("%s imports %s: got %q and error %v, want the reason %q", c.file, c.imports, got, err, c.why)
		}
	}
}

func TestParsePolicyErrors(t *testing.T) {
	for _, bad := range []string{"engine", "-> wire", "only x", "pure : a", "wire ->\nengine wire -> internal"} {
		if _, err := ParsePolicy(bad); err == nil {
			t.Errorf("%q was accepted", bad)
		}
	}
}
