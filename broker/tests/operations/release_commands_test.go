//go:build e2e

package operations

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/internal/child"
	"github.com/streambus/streambus/tools/testenv"
)

// step is a line of testdata/commands.txt, which explains the fields.
type step struct {
	kind, command string
	varying       []string
}

// linesOf returns the lines of a file in testdata, without comments and blank lines.
func linesOf(t *testing.T, name string) []string {
	text, err := os.ReadFile(filepath.Join("testdata", name))
	harness.Must(t, err)
	return slices.DeleteFunc(strings.Split(string(text), "\n"), func(line string) bool { return line == "" || line[0] == '#' })
}

func readSteps(t *testing.T) (steps []step) {
	for _, line := range linesOf(t, "commands.txt") {
		line, varying, _ := strings.Cut(line, "~")
		kind, command, _ := strings.Cut(line, " ")
		steps = append(steps, step{kind, strings.TrimSpace(command), strings.Fields(varying)})
	}
	return steps
}

// result is the outcome of a step for one user.
type result struct {
	step
	outcome
	user string
}

// TestCommandsOfTheLastRelease runs the operator's commands with the last release, and compares exit codes, JSON values and piped
// output with those of this tree, and of both mixtures of command and brokers. testdata/differences.txt must give a reason for
// each difference other than an addition.
func TestCommandsOfTheLastRelease(t *testing.T) {
	programs := map[string]string{"old": releasedProgram(t, lastRelease()), "new": testenv.Program(t, "streambus")}
	var differences []string
	for _, format := range []string{"text", "json"} {
		var baseline []result
		for _, pair := range []string{"old-old", "new-new", "new-old", "old-new"} {
			t.Run(format+"/"+pair, func(t *testing.T) {
				command, brokers, _ := strings.Cut(pair, "-")
				results := runSteps(t, programs[command], programs[brokers], format)
				if pair == "old-old" {
					baseline = results
				}
				for i, old := range baseline {
					for _, d := range compareResults(old, results[i]) {
						differences = append(differences, fmt.Sprintf("%s %s %s: %s: %s", pair, format, old.user, old.command, d))
					}
				}
			})
		}
	}
	for entry := range slices.Chunk(linesOf(t, "differences.txt"), 2) {
		if len(entry) < 2 || !strings.HasPrefix(entry[1], "  ") {
			t.Fatalf("the difference %s has no reason", entry[0])
		}
		listed := regexp.MustCompile("^(?:" + entry[0] + ")").MatchString
		if !slices.ContainsFunc(differences, listed) {
			t.Errorf("a listed difference does not occur: %s", entry[0])
		}
		differences = slices.DeleteFunc(differences, listed)
	}
	for _, d := range differences {
		t.Error(d)
	}
}

func compareResults(old, current result) []string {
	switch {
	case old.code != current.code:
		return []string{fmt.Sprintf("exit code was %d, is %d; %.200q", old.code, current.code, current.stderr)}
	case slices.Contains(old.varying, "output"):
		return nil
	}
	return outputDiff(old.stdout, current.stdout, old.varying)
}

var (
	incidental = regexp.MustCompile(`127\.0\.0\.1:\d+|\d{4}-\d\d-\d\d([T ][\d:.]+(Z|[+-][\d:]+)?)?|-CA-\w{8}|/[0-9a-f]{8}\b`)
	longWord   = regexp.MustCompile(`[\w-]{22,}`)
)

// withoutIncidentals blanks what differs between any two runs: addresses, times, a CA's name, digests, and UUIDs in base64.
func withoutIncidentals(text string) string {
	return longWord.ReplaceAllStringFunc(incidental.ReplaceAllString(text, "*"), func(word string) string {
		if len(word) > 22 || word == strings.ToLower(word) || word == strings.ToUpper(word) {
			return word
		}
		return "*"
	})
}

// runSteps runs all steps against a new cluster.
func runSteps(t *testing.T, command, brokers, format string) (results []result) {
	in := install(t, testenv.MemDir(t), brokers, "group.initial.rebalance.delay.ms=0", "offsets.topic.num.partitions=3")
	bucket := "file://" + filepath.Join(in.dir, "bucket")
	harness.Must(t, os.Mkdir(filepath.Join(in.dir, "bucket"), 0o700))
	single := harness.SpawnCommand(t, child.Broker(brokers, filepath.Join(in.dir, "single"), "listeners=PLAINTEXT://127.0.0.1:0",
		"http.listeners=", "web.listeners=", "remote.storage.url="+bucket, "remote.upload.interval.ms=1000", "remote.backup.interval.ms=1000"))
	single.WaitReady()
	harness.Must(t, os.WriteFile(filepath.Join(in.dir, "order.avsc"), []byte(harness.AvroRecord("Order")), 0o600))
	variables := strings.NewReplacer("$SINGLE", single.Endpoint, "$BUCKET", bucket, "$FORMAT", "--format "+format)
	run := func(s step, user, flags string) outcome {
		out := in.run(command, variables.Replace(s.command+flags), "one\ntwo\nthree\n")
		out.stdout = withoutIncidentals(strings.ReplaceAll(out.stdout, in.dir, "DIR"))
		results = append(results, result{s, out, user})
		if testing.Verbose() {
			t.Logf("%s: %s: exit code %d\n%s%s", user, s.command, out.code, out.stdout, out.stderr)
		}
		return out
	}
	login := " $FORMAT --bootstrap-server " + in.machines[0].Client + " --sasl-password-file password --sasl-user "
	for _, s := range readSteps(t) {
		var out outcome
		switch s.kind {
		case "setup":
			in.mustRun(brokers, s.command)
		case "healthy":
			in.awaitHealthy(brokers)
		case "stop":
			harness.Must(t, map[string]*harness.Process{"single": single, "3": in.machines[2].process}[s.command].Shutdown())
		case "local":
			out = run(s, "local", "")
		case "ok", "fails":
			run(s, "monitor", login+"monitor")
			out = run(s, "admin", login+"admin")
		case "skip":
		default:
			t.Fatalf("unknown kind of step: %+v", s)
		}
		if (out.code != 0) != (s.kind == "fails") {
			t.Errorf("%s %s: %+v", s.kind, s.command, out)
		}
	}
	return results
}

func TestEveryCommandIsCompared(t *testing.T) {
	manual, err := os.ReadFile(filepath.Join(testenv.Root(), "docs", "reference", "cli.md"))
	harness.Must(t, err)
	steps, headings := readSteps(t), regexp.MustCompile("(?m)^## `streambus (.+)`$").FindAllStringSubmatch(string(manual), -1)
	if len(headings) == 0 {
		t.Error("the manual has no commands")
	}
	for _, heading := range headings {
		if !slices.ContainsFunc(steps, func(s step) bool { return s.kind != "setup" && strings.HasPrefix(s.command+" ", heading[1]+" ") }) {
			t.Errorf("testdata/commands.txt neither runs nor skips `streambus %s`", heading[1])
		}
	}
}
