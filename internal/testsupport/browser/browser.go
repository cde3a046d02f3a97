// Package browser drives a headless Chromium for the tests of the console and of loadscript's report. It speaks the few
// DevTools commands that they need itself: a library would become a requirement of every module that imports brokertest.
//
//	browser.go   the process, and the DevTools protocol on its pipes
//	page.go      navigation, scripts, input and emulation
//	layout.go    the check of a report's layout
//
// The browser resolves no host names, so a page can reach only files and 127.0.0.1. Only tests import this package.
package browser

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/streambus/streambus/internal/testsupport/memdir"
)

// hangTimeout only turns a hang into a failure.
const hangTimeout = time.Minute

var flags = []string{
	"--headless", "--remote-debugging-pipe", "--no-sandbox", "--no-first-run", "--disable-gpu", "--disable-dev-shm-usage",
	"--disable-breakpad", "--disable-extensions", "--disable-sync", "--password-store=basic",
	"--disable-background-networking", "--disable-component-update", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
	"--disable-background-timer-throttling", "--disable-renderer-backgrounding", "--disable-ipc-flooding-protection",
	"--enable-automation", "--ignore-certificate-errors", "--hide-scrollbars", "--force-color-profile=srgb",
}

// Page is the only tab of a browser.
type Page struct {
	commands io.Writer
	session  string
	exited   chan struct{} // closed when the browser's output ends

	mu      sync.Mutex
	lastID  int
	pending map[int]chan message // by command ID
	loaded  string               // the loader ID of the last document that finished loading
	errors  []string
}

// message is a command's response, or an event if ID is 0.
type message struct {
	ID             int
	Method         string
	Params, Result json.RawMessage
	Error          *struct{ Message string }
}

// object is a JSON object.
type object = map[string]any

// Open starts a browser, which ends with the test. It skips the test if Chromium is not installed.
func Open(t *testing.T) *Page {
	t.Helper()
	if _, err := exec.LookPath("chromium"); err != nil {
		t.Skip("no chromium in PATH (apt-get install chromium)")
	}
	pipe := func() (r, w *os.File) {
		r, w, err := os.Pipe()
		if err != nil {
			t.Fatal(err)
		}
		return r, w
	}
	theirInput, commands := pipe()
	messages, theirOutput := pipe()
	var log bytes.Buffer
	cmd := exec.Command("chromium", append(slices.Clip(flags), "--user-data-dir="+memdir.New(t), "about:blank")...)
	cmd.ExtraFiles, cmd.Stderr = []*os.File{theirInput, theirOutput}, &log
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.WaitDelay = 10 * time.Second // a child that has left the process group may keep the log open
	if err := errors.Join(cmd.Start(), theirInput.Close(), theirOutput.Close()); err != nil {
		t.Fatal(err)
	}
	p := &Page{commands: commands, exited: make(chan struct{}), pending: map[int]chan message{}}
	go p.read(messages)
	t.Cleanup(func() {
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) // it may have exited
		_ = cmd.Wait()                                      // reports the signal
		if err := errors.Join(commands.Close(), messages.Close()); err != nil {
			t.Error(err)
		}
		<-p.exited
		if t.Failed() {
			t.Logf("Chromium's log:\n%.4000s", &log)
		}
	})
	if err := p.attach(); err != nil {
		t.Fatal(err)
	}
	return p
}

// attach opens the tab and subscribes to its events.
func (p *Page) attach() error {
	var tab struct{ TargetID, SessionID string }
	if err := p.call("Target.createTarget", object{"url": "about:blank"}, &tab); err != nil {
		return err
	}
	if err := p.call("Target.attachToTarget", object{"targetId": tab.TargetID, "flatten": true}, &tab); err != nil {
		return err
	}
	p.session = tab.SessionID
	on := object{"enabled": true}
	return errors.Join(p.call("Page.enable", nil, nil), p.call("Runtime.enable", nil, nil), p.call("Log.enable", nil, nil),
		p.call("Page.setLifecycleEventsEnabled", on, nil), p.call("Emulation.setFocusEmulationEnabled", on, nil))
}

// call sends a command, and decodes its response into result unless that is nil.
func (p *Page) call(method string, params object, result any) error {
	done := make(chan message, 1)
	p.mu.Lock()
	p.lastID++
	id := p.lastID
	p.pending[id] = done
	p.mu.Unlock()
	command, err := json.Marshal(struct {
		ID      int    `json:"id"`
		Session string `json:"sessionId,omitempty"`
		Method  string `json:"method"`
		Params  object `json:"params,omitempty"`
	}{id, p.session, method, params})
	if err == nil {
		_, err = p.commands.Write(append(command, 0))
	}
	if err != nil {
		return fmt.Errorf("%s: %w", method, err)
	}
	select {
	case m := <-done:
		if m.Error != nil {
			return fmt.Errorf("%s: %s", method, m.Error.Message)
		}
		if result == nil {
			return nil
		}
		return json.Unmarshal(m.Result, result)
	case <-p.exited:
		return fmt.Errorf("%s: the browser has exited", method)
	case <-time.After(hangTimeout):
		return fmt.Errorf("%s: no response within %v", method, hangTimeout)
	}
}

// read dispatches the browser's messages, each of which ends with a zero byte.
func (p *Page) read(messages io.Reader) {
	defer close(p.exited)
	for r := bufio.NewReader(messages); ; {
		text, err := r.ReadBytes(0)
		var m message
		if err != nil || json.Unmarshal(text[:len(text)-1], &m) != nil {
			return
		}
		p.mu.Lock()
		if done, ok := p.pending[m.ID]; ok {
			delete(p.pending, m.ID)
			done <- m
		} else if err := p.handleEvent(m); err != nil {
			p.errors = append(p.errors, fmt.Sprintf("%s: %v", m.Method, err))
		}
		p.mu.Unlock()
	}
}

// handleEvent records finished loads and errors. The caller holds mu.
func (p *Page) handleEvent(m message) (err error) {
	switch m.Method {
	case "Page.lifecycleEvent":
		var e struct{ Name, LoaderID string }
		err = json.Unmarshal(m.Params, &e)
		if e.Name == "load" {
			p.loaded = e.LoaderID
		}
	case "Log.entryAdded":
		var e struct {
			Entry struct{ Level, Text, URL string }
		}
		err = json.Unmarshal(m.Params, &e)
		if e.Entry.Level == "error" {
			p.errors = append(p.errors, e.Entry.Text+" at "+e.Entry.URL)
		}
	case "Runtime.consoleAPICalled":
		var e struct{ Type string }
		err = json.Unmarshal(m.Params, &e)
		if e.Type == "error" {
			p.errors = append(p.errors, string(m.Params))
		}
	case "Runtime.exceptionThrown":
		p.errors = append(p.errors, string(m.Params))
	}
	return err
}

// Errors returns the errors in the browser's console so far: uncaught exceptions, calls of console.error, failed
// requests and violations of a content security policy.
func (p *Page) Errors() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.errors)
}
