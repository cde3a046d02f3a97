package textfile

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func write(t *testing.T, content string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestEditorVariants(t *testing.T) {
	for name, content := range map[string]string{
		"LF":                 "pä ss \nnext\n",
		"CRLF":               "pä ss \r\nnext\r\n",
		"CR":                 "pä ss \rnext\r",
		"byte-order mark":    "\ufeffpä ss \r\nnext\r\n",
		"UTF-16LE":           "\xff\xfep\x00\xe4\x00 \x00s\x00s\x00 \x00\r\x00\n\x00n\x00e\x00x\x00t\x00\r\x00\n\x00",
		"UTF-16BE":           "\xfe\xff\x00p\x00\xe4\x00 \x00s\x00s\x00 \x00\n\x00n\x00e\x00x\x00t\x00\n",
		"concatenated files": "\ufeffpä ss \n\ufeffnext\n",
	} {
		path := write(t, content)
		if got, err := Read(path); err != nil || string(got) != "pä ss \nnext\n" {
			t.Errorf("%s: Read = %q, %v", name, got, err)
		}
		if got, err := FirstLine(path); err != nil || got != "pä ss " {
			t.Errorf("%s: FirstLine = %q, %v", name, got, err)
		}
	}
}

func TestBinaryIsRejected(t *testing.T) {
	for _, content := range []string{"\x30\x82\x00\x01", "a\x00b\x00", "\xff\xfe\x00\x00a\x00\x00\x00"} {
		path := write(t, content)
		_, whole := Read(path)
		_, line := FirstLine(path)
		for _, err := range []error{whole, line} {
			if !errors.Is(err, ErrBinary) || !strings.Contains(err.Error(), path) {
				t.Errorf("%q: %v", content, err)
			}
		}
	}
}

func TestWrongPath(t *testing.T) {
	if _, err := Read("/dev/zero"); err == nil || !strings.Contains(err.Error(), "larger than 16 MiB") {
		t.Errorf("Read of an endless file: %v", err)
	}
	if _, err := FirstLine("/dev/zero"); !errors.Is(err, errLongLine) {
		t.Errorf("FirstLine of an endless file: %v", err)
	}
	if _, err := FirstLine(filepath.Join(t.TempDir(), "missing")); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("FirstLine of a missing file: %v", err)
	}
}

func FuzzDecode(f *testing.F) {
	f.Add([]byte("\ufeffa\r\n\ufeff\ufeffb\rc"))
	f.Fuzz(func(t *testing.T, b []byte) {
		text, _ := Decode(b)
		if len(text) > 2*len(b) || bytes.ContainsAny(text, "\r\x00") ||
			bytes.Contains(append([]byte("\n"), text...), []byte("\n\ufeff")) {
			t.Errorf("Decode(%q) = %q", b, text)
		}
	})
}
