//go:build e2e

package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/textproto"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/loadscript/internal/script"
	"github.com/streambus/streambus/tools/testenv"
)

// pyright returns one of Pyright's commands, to run in a new directory with the stubs.
func pyright(t *testing.T, program string, args ...string) *exec.Cmd {
	t.Helper()
	if !testenv.Nightly() {
		t.Skip("it needs TEST_NIGHTLY=1 and .ci/install pyright")
	}
	path, _ := filepath.Abs("../../../bin/pyright/node_modules/.bin/" + program)
	if _, err := os.Stat(path); err != nil {
		t.Skip("Pyright is missing: run .ci/install pyright")
	}
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	t.Cleanup(cancel)
	cmd := exec.CommandContext(ctx, path, args...)
	cmd.Dir = t.TempDir()
	if err := writeStubs(cmd.Dir, io.Discard); err != nil {
		t.Fatal(err)
	}
	return cmd
}

// The stubs are valid and accept every built-in's example, and a script gets no false errors.
func TestPyrightAcceptsTheStubs(t *testing.T) {
	cmd := pyright(t, "pyright", stubsFile, "examples.py", "a.star")
	examples := "spike = total = 1\n"
	for _, b := range script.Language().Builtins {
		examples += b.Example + "\n"
	}
	for name, text := range map[string]string{"examples.py": examples, "a.star": "load(\":lib.star\", \"own\")\nown()\n"} {
		if err := os.WriteFile(filepath.Join(cmd.Dir, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}

func TestPyrightCompletesAndDocuments(t *testing.T) {
	e := startEditor(t, pyright(t, "pyright-langserver", "--stdio"))
	words := regexp.MustCompile(`[A-Za-z][A-Za-z ]{8,}[a-z]`) // a part of a description that JSON does not escape
	for _, b := range script.Language().Builtins {
		last := len(b.Name) - 1
		e.expect("completion", b.Name[:last]+"‸", `"label":"`+b.Name[strings.Index(b.Name, ".")+1:]+`"`)
		e.expect("hover", b.Name[:last]+"‸"+b.Name[last:]+"()", "def ", words.FindString(b.Doc))
	}
	e.expect("completion", `produce("orders", comp‸)`, `"label":"compression="`)
	e.expect("completion", `produce("orders", compression = "‸")`, "zstd", "lz4")
	e.expect("hover", `topic("orders", parti‸tions = 3)`, "number of partitions")
	e.expect("signatureHelp", `consume("orders", members = ‸)`, "members: Any = 1", "consumers in the group")
	e.expect("hover", `no_le‸aks()`, "@std/limits.star")
}

// editor is a client of the Language Server Protocol, with one open script.
type editor struct {
	t   *testing.T
	in  io.Writer
	out *bufio.Reader
	uri string
	id  int // of the last request
}

type lspObject = map[string]any

func startEditor(t *testing.T, server *exec.Cmd) *editor {
	in, inErr := server.StdinPipe()
	out, outErr := server.StdoutPipe()
	if err := errors.Join(inErr, outErr, server.Start()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = server.Wait() }) // the test's context kills it
	root := "file://" + server.Dir
	e := &editor{t: t, in: in, out: bufio.NewReader(out), uri: root + "/load/a.star"}
	e.call("initialize", lspObject{"capabilities": lspObject{}, "workspaceFolders": []lspObject{{"uri": root, "name": "scripts"}}})
	e.send(lspObject{"method": "initialized", "params": lspObject{}})
	e.send(lspObject{"method": "textDocument/didOpen",
		"params": lspObject{"textDocument": lspObject{"uri": e.uri, "languageId": "python", "version": 0, "text": ""}}})
	return e
}

// expect replaces the script by one line, in which ‸ marks the cursor, and checks the response to a request there.
func (e *editor) expect(request, line string, want ...string) {
	e.t.Helper()
	before, after, _ := strings.Cut(line, "‸")
	document := lspObject{"uri": e.uri, "version": e.id}
	e.send(lspObject{"method": "textDocument/didChange",
		"params": lspObject{"textDocument": document, "contentChanges": []lspObject{{"text": before + after}}}})
	got := e.call("textDocument/"+request, lspObject{"textDocument": document, "position": lspObject{"line": 0, "character": len(before)}})
	for _, w := range want {
		if !strings.Contains(got, w) {
			e.t.Errorf("%s at %s lacks %s: %.600s", request, line, w, got)
		}
	}
}

func (e *editor) send(message lspObject) {
	message["jsonrpc"] = "2.0"
	body, _ := json.Marshal(message)
	if _, err := fmt.Fprintf(e.in, "Content-Length: %d\r\n\r\n%s", len(body), body); err != nil {
		e.t.Fatal(err)
	}
}

// call returns the response to a request, and skips the server's notifications.
func (e *editor) call(method string, params lspObject) string {
	e.id++
	e.send(lspObject{"id": e.id, "method": method, "params": params})
	for {
		header, headerErr := textproto.NewReader(e.out).ReadMIMEHeader()
		size, _ := strconv.Atoi(header.Get("Content-Length"))
		body := make([]byte, size)
		_, readErr := io.ReadFull(e.out, body)
		var message struct{ Method string }
		if err := errors.Join(headerErr, readErr, json.Unmarshal(body, &message)); err != nil {
			e.t.Fatalf("%s: %v", method, err)
		}
		if message.Method == "" {
			return string(body)
		}
	}
}
