package docs

import (
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"go.uber.org/goleak"

	"github.com/streambus/streambus/tools/testenv"
)

func TestMain(m *testing.M) {
	testenv.SetParallel(4)
	goleak.VerifyTestMain(m)
}

// pages returns every page of the manual, and the Markdown files in the repository's root.
func pages(t *testing.T) (all []string) {
	t.Helper()
	for _, pattern := range []string{"../*.md", "../*/README.md", "*.md", "*/*.md"} {
		matches, err := filepath.Glob(pattern)
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, matches...)
	}
	return all
}

// block is a shell block of a guide.
type block struct {
	line       int
	text       string
	skip       string // why it is not run
	until      string // run in the background, and wait for this output
	exit       string // accepted exit codes, such as 0,95; empty means 0
	env        []string
	slow, repo bool
	stop       bool   // stop the last background block first
	needs      string // a key of programs; the block is skipped without it
	prints     string // required in the output
	save       string // write the text to this file instead of running it
	sample     string // the text block that follows; the output must match it
}

// program is an optional tool that a guide uses; .ci/install puts it in bin.
type program struct {
	path  string // exists if the program is installed
	setup string // shell commands that make it available to a block
}

var programs = map[string]program{
	"python": {"bin/clients/python/bin/python3", `PATH=$PWD/bin/clients/python/bin:$PATH`},
	"node":   {"bin/clients/node/node_modules/kafkajs", `export NODE_PATH=$PWD/bin/clients/node/node_modules`},
	"go":     {"go.mod", `cp bin/../go.mod bin/../go.sum .`},
	// A workspace shares the checkout's compiled packages. With a replace directive, -trimpath would compile them again.
	"module": {"go.mod", `export GOFLAGS="${GOFLAGS-} -vet=off"; go mod init example.com/orders && go work init . "$(realpath bin/..)"`},
	"weed":   {"bin/seaweedfs/bin/weed", `PATH=$PWD/bin/seaweedfs/bin:$PATH`},
	"junit":  {"bin/clients/junit/kafka-clients-4.4.0.jar", `ln -sfn bin/clients/junit libs`},
	"java":   {"bin/clients/kafka-4/kafka-clients-4.4.0.jar", `ln -sfn bin/clients/kafka-4 libs`},
}

var (
	directive = regexp.MustCompile(`^<!-- test: (.*) -->$`)
	taskRow   = regexp.MustCompile("^\\|[^|]*\\| `([^`]+)`.*<!-- test: (.*) --> \\|$")
	saved     = regexp.MustCompile(`^<!-- test: save ([a-zA-Z0-9_.-]+) -->$`)
)

// parse finds the shell blocks of a guide.
func parse(markdown string) (all []block, err error) {
	lines := strings.Split(markdown, "\n")
	for i := 0; i < len(lines); i++ {
		if lines[i] != "```sh" {
			if strings.HasPrefix(lines[i], "```bash") || strings.HasPrefix(lines[i], "```shell") ||
				strings.HasPrefix(lines[i], "```console") {
				return nil, fmt.Errorf("line %d: write ```sh, so that the block is run", i+1)
			}
			if m := saved.FindStringSubmatch(lines[i]); m != nil && i+1 < len(lines) && strings.HasPrefix(lines[i+1], "```") {
				b := block{line: i + 2, save: m[1]}
				if b.text, i, err = fenced(lines, i+1); err != nil {
					return nil, err
				}
				all = append(all, b)
				continue
			}
			if m := taskRow.FindStringSubmatch(lines[i]); m != nil {
				b := block{line: i + 1, text: m[1] + "\n"}
				if err := b.applyDirective(m[2]); err != nil {
					return nil, fmt.Errorf("line %d: %w", b.line, err)
				}
				all = append(all, b)
			}
			if directive.MatchString(lines[i]) && (i+1 == len(lines) || lines[i+1] != "```sh") {
				return nil, fmt.Errorf("line %d: no shell block follows", i+1)
			}
			continue
		}
		b := block{line: i + 1}
		if i > 0 {
			if m := directive.FindStringSubmatch(lines[i-1]); m != nil {
				if err := b.applyDirective(m[1]); err != nil {
					return nil, fmt.Errorf("line %d: %w", i, err)
				}
			}
		}
		if b.text, i, err = fenced(lines, i); err != nil {
			return nil, err
		}
		next := i + 1
		for next < len(lines) && lines[next] == "" {
			next++
		}
		if next < len(lines) && lines[next] == "```text" {
			if b.sample, i, err = fenced(lines, next); err != nil {
				return nil, err
			}
		}
		all = append(all, b)
	}
	return all, nil
}

// fenced returns the text of the block that opens at lines[start], and the index of its closing fence.
func fenced(lines []string, start int) (text string, end int, err error) {
	for end = start + 1; end < len(lines); end++ {
		if lines[end] == "```" {
			return text, end, nil
		}
		text += lines[end] + "\n"
	}
	return "", 0, fmt.Errorf("line %d: the block does not end", start+1)
}

// applyDirective parses a directive into b.
func (b *block) applyDirective(text string) error {
	if why, ok := strings.CutPrefix(text, "skip "); ok {
		b.skip = why
		return nil
	}
	if strings.HasPrefix(text, "platform ") {
		b.skip = "deploy/platforms runs it"
		return nil
	}
	text, b.until, _ = strings.Cut(text, "background until ")
	words := strings.Fields(text)
	for i := 0; i < len(words); i++ {
		switch words[i] {
		case "slow":
			b.slow = true
		case "repo":
			b.repo = true
		case "stop":
			b.stop = true
		case "needs", "prints":
			i++
			if i == len(words) {
				return errors.New(words[i-1] + " needs an argument")
			}
			if words[i-1] == "prints" {
				b.prints = words[i]
				continue
			}
			if b.needs = words[i]; programs[b.needs] == (program{}) {
				return fmt.Errorf("unknown program %q", b.needs)
			}
		case "exit":
			i++
			if i == len(words) {
				return errors.New("exit needs a code")
			}
			for code := range strings.SplitSeq(words[i], ",") {
				if _, err := strconv.ParseUint(code, 10, 8); err != nil {
					return err
				}
			}
			b.exit = words[i]
		case "env":
			b.env = words[i+1:]
			return nil
		default:
			return fmt.Errorf("unknown word %q", words[i])
		}
	}
	return nil
}

func TestParse(t *testing.T) {
	all, err := parse("text\n```sh\none\n```\n<!-- test: slow repo exit 3 env A=1 B=2 -->\n```sh\ntwo\n```\n<!-- test: skip it needs root -->\n```sh\nthree\n```\n" +
		"<!-- test: background until is ready -->\n```sh\nfour\n```\n```\nno shell\n```\n")
	if err != nil || len(all) != 4 {
		t.Fatalf("%+v, %v", all, err)
	}
	want := []block{{line: 2, text: "one\n"}, {line: 6, text: "two\n", slow: true, repo: true, exit: "3", env: []string{"A=1", "B=2"}},
		{line: 10, text: "three\n", skip: "it needs root"}, {line: 14, text: "four\n", until: "is ready"}}
	if fmt.Sprint(all) != fmt.Sprint(want) {
		t.Errorf("%+v\nwant %+v", all, want)
	}
	all, err = parse("<!-- test: save a.py -->\n```python\nprint(1)\n```\n<!-- test: needs python prints 1 -->\n```sh\npython3 a.py\n```\n")
	if err != nil || len(all) != 2 || all[0].save != "a.py" || all[0].text != "print(1)\n" || all[1].needs != "python" ||
		all[1].prints != "1" {
		t.Errorf("%+v, %v", all, err)
	}
	all, err = parse("<!-- test: stop background until up -->\n```sh\nfour\n```\n")
	if err != nil || len(all) != 1 || !all[0].stop || all[0].until != "up" {
		t.Errorf("%+v, %v", all, err)
	}
	all, err = parse("| `a` | `make b` | 1 min <!-- test: slow env C=1 --> |\n")
	if err != nil || len(all) != 1 || all[0].text != "make b\n" || !all[0].slow {
		t.Errorf("%+v, %v", all, err)
	}
	for _, bad := range []string{"<!-- test: save a.py -->\n```python\n", "<!-- test: needs cobol -->\n```sh\n```",
		"<!-- test: prints -->\n```sh\n```", "```bash\n```", "```sh\n", "<!-- test: warp -->\n```sh\n```", "<!-- test: slow -->\ntext"} {
		if _, err := parse(bad); err == nil {
			t.Errorf("%q is accepted", bad)
		}
	}
}
