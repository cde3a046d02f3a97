package buckettest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/streambus/streambus/broker/internal/base/bucket"
)

// Contract tests an empty store. It lists many objects, which should exceed a page of the store's listings.
func Contract(t *testing.T, s bucket.Store, many int) {
	ctx := t.Context()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	expect := func(dir string, want ...bucket.Object) {
		t.Helper()
		if got, err := bucket.Objects(ctx, s, dir); err != nil || !slices.Equal(got, want) {
			t.Fatalf("listing %q: %v, %v; want %v", dir, got, err, want)
		}
	}
	expect("")
	if _, err := bucket.ReadAll(ctx, s, "a/none", 1); !errors.Is(err, bucket.ErrNotFound) {
		t.Errorf("reading a missing object: %v", err)
	}
	must(s.Delete(ctx, "a/none"))

	data := make([]byte, 1<<20+3)
	for i := range data {
		data[i] = byte(i * i >> 7)
	}
	size := int64(len(data))
	must(s.Put(ctx, "a/b/large", bucket.Bytes(data)))
	must(s.Put(ctx, "ab/small", bucket.Bytes([]byte("x"))))
	if got, err := bucket.ReadAll(ctx, s, "a/b/large", size); err != nil || !bytes.Equal(got, data) {
		t.Errorf("reading a whole object: %d bytes, %v", len(got), err)
	}
	if _, err := bucket.ReadAll(ctx, s, "a/b/large", size-1); !errors.Is(err, bucket.ErrSize) {
		t.Errorf("reading above the limit: %v", err)
	}
	p := make([]byte, 300<<10)
	for _, at := range []int64{0, 1, size - int64(len(p))} {
		if err := bucket.ReadAt(ctx, s, "a/b/large", p, at); err != nil || !bytes.Equal(p, data[at:][:len(p)]) {
			t.Errorf("reading at %d: %v", at, err)
		}
	}
	for _, at := range []int64{size - 1, size + 1} {
		if err := bucket.ReadAt(ctx, s, "a/b/large", p, at); !errors.Is(err, bucket.ErrSize) {
			t.Errorf("reading beyond the end, at %d: %v", at, err)
		}
	}

	for claimed, want := range map[int64]error{size: nil, size - 1: bucket.ErrSize, size + 1: bucket.ErrSize} {
		if err := bucket.Confirm(ctx, s, "a/b/large", claimed); !errors.Is(err, want) {
			t.Errorf("confirming %d of %d bytes: %v", claimed, size, err)
		}
	}
	must(bucket.Confirm(ctx, s, "ab/small", 1))

	wrong, short := bucket.Bytes(data), bucket.Bytes(data)
	wrong.MD5[3]++
	short.Reader = bytes.NewReader(data[:100])
	cancelled, cancel := context.WithCancel(ctx)
	cancel()
	for what, err := range map[string]error{
		"a wrong MD5":      s.Put(ctx, "a/wrong", wrong),
		"a short body":     s.Put(ctx, "a/short", short),
		"a cancelled Put":  s.Put(cancelled, "a/cancelled", bucket.Bytes(data)),
		"a cancelled List": s.List(cancelled, "", func(bucket.Object) error { return nil }),
	} {
		if err == nil {
			t.Errorf("%s succeeded", what)
		}
	}
	expect("a/", bucket.Object{Name: "a/b/large", Size: size})
	must(s.Delete(ctx, "a/b/large"))
	expect("", bucket.Object{Name: "ab/small", Size: 1})

	var want []bucket.Object
	for i := range many {
		want = append(want, bucket.Object{Name: fmt.Sprintf("many/%05d", i), Size: 1})
		must(s.Put(ctx, want[i].Name, bucket.Bytes([]byte("x"))))
	}
	expect("many/", want...)
	stop := errors.New("stop")
	if err := s.List(ctx, "many/", func(bucket.Object) error { return stop }); !errors.Is(err, stop) {
		t.Errorf("a visitor's error became %v", err)
	}
	must(s.List(ctx, "many/", func(o bucket.Object) error { return s.Delete(ctx, o.Name) }))
	expect("many/")

	if warning, err := bucket.Check(ctx, s, "brokers/1", []byte("hello")); warning != "" || err != nil {
		t.Errorf("the store check: %q, %v", warning, err)
	}
	expect("brokers/", bucket.Object{Name: "brokers/1", Size: 5})
}
