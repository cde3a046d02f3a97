package topics

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/streambus/streambus/tools/testenv"
)

// destructive are the methods that delete, empty or truncate a log or an old copy, with the numbers of arguments that tell them
// from other methods of the same name.
var destructive = map[string][]int{"Drop": {1}, "RemoveLog": {2}, "SetAside": {1}, "ResolveCopy": {2}, "ConfirmVerified": {0},
	"Restart": {1, 3}, "RestartWith": {2}, "RestartAsLeader": {2}, "RestartAt": {1}, "Truncate": {1, 2},
	"emptyAt": {1}, "NewRefill": {3}, "ResetLostLog": {1}, "Trim": {1}, "TrimAsync": {1}, "UpdateLogStart": {2}, "DeleteCopy": {1}}

// gatedBy names the rule of package reconcile that permits a follower's method, if the same function has called it before.
var gatedBy = map[string]string{"Truncate": "MayDiscard", "Restart": "MayDiscard", "UpdateLogStart": "MayTrim"}

// outsideTheGate lists the other calls of those methods, and why each destroys no committed record that exists nowhere else.
var outsideTheGate = map[string]string{
	"internal/recovery/metalog/rebuild.go RebuildMetadata Drop": "an operator replaces a standalone broker's corrupt metadata log",

	"internal/replicas/verify/inquiries.go inquire ResolveCopy":      "it passes the evidence to the gate",
	"internal/replicas/verify/witnesses.go askWitnesses ResolveCopy": "likewise",

	"internal/replicas/partition/follower.go Truncate Truncate":            "it implements a gated call",
	"internal/replicas/partition/follower.go Restart RestartWith":          "likewise",
	"internal/replicas/partition/follower.go UpdateLogStart TrimAsync":     "likewise",
	"internal/replicas/partition/receive.go Receive Restart":               "the log is empty",
	"internal/replicas/partition/mirror.go AppendMirrored RestartAsLeader": "the log is empty, which the engine checks",
	"internal/recovery/restore/logs.go append Restart":                     "a restore fills a new data directory",
	"internal/recovery/restore/logs.go reachEnd Restart":                   "likewise",
	"internal/recovery/restore/offsets.go lowerShare Truncate":             "it is a share partition's window, not a log",

	"internal/coordination/share/persist.go open Truncate":  "it is a share partition's window, not a log",
	"internal/coordination/share/acquire.go prepare Trim":   "likewise",
	"internal/coordination/share/acquire.go candidate Trim": "likewise",
	"internal/coordination/share/partition.go tick Trim":    "likewise",
	"internal/coordination/share/persist.go open Trim":      "likewise",

	"internal/replicas/topics/tier.go alignWithTier RestartAt": "the log is empty, which RestartAt checks",
	"internal/replicas/topics/tier.go alignWithTier NewRefill": "it gives the Refill the gate's copyBeforeDownload",
	"internal/replicas/partition/refill.go Replace emptyAt":    "the gate has set the records aside",
	"internal/replicas/partition/refill.go Replace RestartAt":  "the log is empty",
	"internal/replicas/partition/tiered.go RestartAt emptyAt":  "likewise",
	"internal/replicas/partition/tiered.go emptyAt Restart":    "it implements those",
	"internal/tier/copies.go settleCopies ResolveCopy":         "it passes the bucket's evidence to the gate",
	"internal/tier/copies.go keepCopies ResolveCopy":           "likewise",

	"internal/replicas/topics/records.go DeleteRecords Trim": "a client has asked for the deletion",
	"internal/replicas/topics/tier.go deleteTiered Trim":     "likewise",
	"internal/replicas/partition/leader.go Trim Trim":        "it implements those",
	"internal/replicas/partition/trim.go Trim Trim":          "likewise",
	"internal/tier/leader.go observe Trim":                   "the quorum has committed that start offset",
	"internal/tier/read.go Trim TrimAsync":                   "it implements that",
	"internal/cluster/meta/log.go rewrite Trim":              "a snapshot in the same log replaces the records",

	"cmd/streambus/log_salvage.go run ResetLostLog": "the log's directory is missing, which the engine checks",
}

// TestOnlyTheGateRemovesLogs fails for a new way to destroy a replica's records. Give its cause a rule in package reconcile.
func TestOnlyTheGateRemovesLogs(t *testing.T) {
	root, found := filepath.Join(testenv.Root(), "broker"), map[string]bool{}
	err := filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		name := filepath.ToSlash(strings.TrimPrefix(path, root+string(filepath.Separator)))
		switch {
		case err != nil:
			return err
		case slices.Contains([]string{"admin", "clients", "internal/testsupport"}, name): // these have no engine
			return filepath.SkipDir
		case !strings.HasSuffix(name, ".go"), strings.HasSuffix(name, "_test.go"), name == "internal/replicas/topics/gate.go":
			return nil
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		for _, call := range destructiveCalls(file) {
			if found[name+" "+call] {
				t.Errorf("%s %s: an exception covers only one call", name, call)
			}
			found[name+" "+call] = true
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, call := range slices.Sorted(maps.Keys(found)) {
		if outsideTheGate[call] == "" {
			t.Errorf("%s: a log may be removed outside the gate", call)
		}
	}
	for call := range outsideTheGate {
		if !found[call] {
			t.Errorf("%s: the exception is no longer needed", call)
		}
	}
}

func TestBypassesAreFound(t *testing.T) {
	const source = `package p
		func direct() { log.Restart(0) }
		func nested() { go func() { e.RemoveLog(name, how) }() }
		func trims() { r.UpdateLogStart(epoch, at) }
		func late() { r.Restart(epoch, at, nil); reconcile.MayDiscard(log, high, at) }
		func gated() { if reconcile.MayTrim(log, at, high) { r.UpdateLogStart(epoch, at) } }
		func innocent() { now.Truncate(time.Second); broker.Restart() }`
	file, err := parser.ParseFile(token.NewFileSet(), "", source, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	if got := destructiveCalls(file); !slices.Equal(got, []string{"direct Restart", "nested RemoveLog", "trims UpdateLogStart", "late Restart"}) {
		t.Errorf("found %q", got)
	}
}

// destructiveCalls returns the calling function and the method of each. A gated call does not count, nor does
// truncating a time or a duration.
func destructiveCalls(file *ast.File) (calls []string) {
	for _, decl := range file.Decls {
		caller := "-"
		if f, ok := decl.(*ast.FuncDecl); ok {
			caller = f.Name.Name
		}
		called := map[string]bool{}
		ast.Inspect(decl, func(n ast.Node) bool {
			call, ok := n.(*ast.CallExpr)
			if !ok {
				return true
			}
			if method, ok := call.Fun.(*ast.SelectorExpr); ok {
				name := method.Sel.Name
				called[name] = true
				if slices.Contains(destructive[name], len(call.Args)) && !called[gatedBy[name]] && !slices.ContainsFunc(call.Args, isDuration) {
					calls = append(calls, caller+" "+name)
				}
			}
			return true
		})
	}
	return calls
}

func isDuration(arg ast.Expr) (found bool) {
	ast.Inspect(arg, func(n ast.Node) bool {
		name, ok := n.(*ast.Ident)
		found = found || (ok && name.Name == "time")
		return !found
	})
	return found
}
