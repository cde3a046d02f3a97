package pattern

import (
	"errors"
	"regexp"
	"runtime"
	"strings"
	"testing"
)

// heap returns the bytes that are in use, and those allocated so far.
func heap() (live, total int64) {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc), int64(m.TotalAlloc)
}

func TestBytesBoundTheHeap(t *testing.T) {
	var optional strings.Builder
	for r := range rune(300) {
		optional.WriteString(string(0x400+2*r) + "?")
	}
	for _, text := range []string{
		`orders\..*`, `[a-z0-9._-]{1,249}`, `^\pL{900}$`, `(.){1000}`, `((a*)*){500}`, `(?:ab|cd|[ef]g){0,300}`,
		"^" + optional.String() + "$", strings.Repeat(`\pL`, 60), strings.Repeat(`(?i)\W`, 500), strings.Repeat("()", 1500),
		strings.Repeat("x", 5000), strings.Repeat("(", 200) + `\pL` + strings.Repeat(")", 200),
	} {
		p, err := Parse(text, MaxBytes)
		if err != nil {
			t.Fatalf("%.30s: %v", text, err)
		}
		for _, compile := range []func() (*regexp.Regexp, error){p.Compile, p.CompileWhole} {
			kept := make([]*regexp.Regexp, 2+MaxBytes/p.Bytes)
			before, _ := heap()
			for i := range kept {
				if kept[i], err = compile(); err != nil {
					t.Fatal(err)
				}
			}
			after, _ := heap()
			if each := (after - before) / int64(len(kept)); each > p.Bytes {
				t.Errorf("%.30s takes %d bytes, more than the estimate of %d", text, each, p.Bytes)
			}
			runtime.KeepAlive(kept)
		}
	}
}

func TestRefusalIsCheap(t *testing.T) {
	for _, text := range []string{
		"(?:" + strings.Repeat(".", 2000) + "){1000}", "((.{10}){10}.......){10}" + strings.Repeat(".{1000}", 3),
		strings.Repeat(`\pL`, 2000), strings.Repeat(".", 1<<20), strings.Repeat(".", 8000),
	} {
		_, before := heap()
		_, err := Parse(text, MaxBytes)
		if _, after := heap(); !errors.Is(err, ErrTooLarge) || after-before > 4*MaxBytes {
			t.Errorf("%.30s: %v after allocating %d bytes", text, err, after-before)
		}
	}
}

// FuzzMatch compares with package regexp.
func FuzzMatch(f *testing.F) {
	for _, text := range []string{"a|b", "a)|(b", "(?i)A", "^a|b$", `\Qa`, "", "*", "{2}", "(?i)*", "a*?", "(?m)^b"} {
		for _, input := range []string{"", "a", "ab", "cb", "a\nb"} {
			f.Add(text, input)
		}
	}
	f.Fuzz(func(t *testing.T, text, input string) {
		p, err := Parse(text, MaxBytes)
		if errors.Is(err, ErrTooLarge) {
			return
		}
		want, wantErr := regexp.Compile(text)
		if (err == nil) != (wantErr == nil) {
			t.Fatalf("%q: %v, want %v", text, err, wantErr)
		} else if err != nil {
			return
		}
		if re, err := p.Compile(); err == nil && re.MatchString(input) != want.MatchString(input) {
			t.Errorf("%q matches %q differently", text, input)
		}
		want.Longest()
		at := want.FindStringIndex(input)
		if re, err := p.CompileWhole(); err == nil && re.MatchString(input) != (at != nil && at[1]-at[0] == len(input)) {
			t.Errorf("%q matches all of %q differently", text, input)
		}
	})
}
