package main

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"
	"github.com/spf13/pflag"

	"github.com/streambus/streambus/loadscript/internal/script"
	"github.com/streambus/streambus/loadscript/internal/script/sandbox"
	"github.com/streambus/streambus/tools/testenv"
)

var update = flag.Bool("update", false, "rewrite the golden files in testdata")

// waitEnv makes the test binary wait for signals instead of testing.
const waitEnv = "LOADSCRIPT_TEST_WAIT"

func TestMain(m *testing.M) {
	sandbox.Init()
	if os.Getenv(waitEnv) != "" {
		waitForSignals()
	}
	testenv.SetParallel(4)
	testscript.Main(m, map[string]func(){"loadscript": main})
}

// newerFlags were added after scripts could already declare parameters with these names. Such a script keeps its
// parameter and sets it with -p.
var newerFlags = []string{"allow_captured_topic", "allow_read", "schema_registry_token_file",
	"omb_driver", "only_new_topics", "prepare_limit", "run_id", "sasl_token_file", "tls_allow_cn",
	"schema_registry", "schema_registry_ca", "schema_registry_cert", "schema_registry_key",
	"schema_registry_password_file", "schema_registry_user", "segment", "start_at", "hook", "hook_timeout", "while",
	"waive", "expect_restarts", "correctness_only",
	"mask_secret_file", "skip_unmaskable", "register_schemas", "skip_topic_check", "live_report", "allow_copies", "trust_schema_ids",
	"read_as",
	"tls_keystore", "tls_keystore_password_file", "tls_truststore", "tls_truststore_password_file"}

// TestScriptsKeepTheirParameters: a new flag breaks no script.
func TestScriptsKeepTheirParameters(t *testing.T) {
	testenv.Slow(t)
	for _, name := range newerFlags {
		file := filepath.Join(t.TempDir(), "load.star")
		text := fmt.Sprintf("n = param(%q, 2)\nscenario(\"load\", produce(\"t\", producers = n), rate = \"1/s\", duration = \"1s\")\n", name)
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		var out bytes.Buffer
		root := newRoot(&out, &out)
		root.SetArgs([]string{"plan", file, "--json", "-p", name + "=3"})
		if err := root.Execute(); err != nil || !strings.Contains(out.String(), `"producers": 3`) {
			t.Errorf("%s: %v\n%.500s", name, err, out.String())
		}
	}
}

// A script cannot declare a parameter named like a flag of the commands that evaluate it, because it could never be
// set.
func TestFlagsAreReserved(t *testing.T) {
	root := newRoot(io.Discard, io.Discard)
	for _, name := range []string{"run", "check", "plan"} {
		cmd, _, err := root.Find([]string{name})
		if err != nil {
			t.Fatal(err)
		}
		cmd.Flags().VisitAll(func(f *pflag.Flag) {
			if n := strings.ReplaceAll(f.Name, "-", "_"); n != "brokers" && !slices.Contains(script.ReservedFlags, n) &&
				!slices.Contains(newerFlags, n) {
				t.Errorf("--%s of loadscript %s is not among script.ReservedFlags", f.Name, name)
			}
		})
	}
}

func waitForSignals() {
	ctx, stop := onSignals(context.Background())
	defer stop()
	fmt.Println("ready")
	<-ctx.Done()
	fmt.Println("stopping:", context.Cause(ctx))
	select {} // a run that does not end
}

// onSignals leaves nothing behind.
func TestSignalsStop(t *testing.T) {
	ctx, stop := onSignals(context.Background())
	stop()
	if ctx.Err() == nil {
		t.Error("the context was not cancelled")
	}
}
