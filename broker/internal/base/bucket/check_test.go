package bucket_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/broker/internal/base/bucket"
	"github.com/streambus/streambus/broker/internal/base/bucket/s3"
	"github.com/streambus/streambus/broker/internal/testsupport/buckettest"
)

// rateLimited accepts one write or deletion per interval and name, and counts a failed write too.
type rateLimited struct {
	bucket.Store
	interval time.Duration
	written  map[string]time.Time
}

func (s rateLimited) write(name string, f func() error) error {
	if time.Since(s.written[name]) < s.interval {
		return bucket.ErrThrottled
	}
	s.written[name] = time.Now()
	return f()
}

func (s rateLimited) Put(ctx context.Context, name string, body bucket.Body) error {
	return s.write(name, func() error { return s.Store.Put(ctx, name, body) })
}

func (s rateLimited) Delete(ctx context.Context, name string) error {
	return s.write(name, func() error { return s.Store.Delete(ctx, name) })
}

func TestCheckWithAWriteRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := rateLimited{new(buckettest.Memory), time.Second, map[string]time.Time{}}
		for range 2 { // as after a restart
			if warning, err := bucket.Check(t.Context(), s, "brokers/1", []byte("hello")); warning != "" || err != nil {
				t.Errorf("%q, %v", warning, err)
			}
		}
		if left, err := bucket.Objects(t.Context(), s, ""); err != nil || !slices.Equal(left, []bucket.Object{{Name: "brokers/1", Size: 5}}) {
			t.Errorf("the check leaves %v, %v", left, err)
		}
		s.interval = time.Hour
		if _, err := bucket.Check(t.Context(), s, "brokers/1", []byte("hello")); !errors.Is(err, bucket.ErrThrottled) {
			t.Errorf("a store that keeps throttling: %v", err)
		}
	})
}

func TestCheckWarnsOfDeniedMissingObjects(t *testing.T) {
	s := buckettest.DenyMissing(new(buckettest.Memory))
	if warning, err := bucket.Check(t.Context(), s, "brokers/1", []byte("hello")); !strings.Contains(warning, "s3:ListBucket") || err != nil {
		t.Errorf("%q, %v", warning, err)
	}
}

func TestS3ThrottlingAndArchives(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Has("list-type") {
			io.WriteString(w, "<ListBucketResult>")
			for _, class := range []string{"DEEP_ARCHIVE", "GLACIER", "GLACIER_IR", "STANDARD"} {
				fmt.Fprintf(w, "<Contents><Key>%s</Key><StorageClass>%[1]s</StorageClass></Contents>", class)
			}
			io.WriteString(w, "</ListBucketResult>")
			return
		}
		var status int
		var code string
		fmt.Sscanf(path.Base(r.URL.Path), "%d-%s", &status, &code)
		w.WriteHeader(status)
		fmt.Fprintf(w, "<Error><Code>%s</Code></Error>", code)
	}))
	defer server.Close()
	s, err := s3.Open(bucket.Location{Bucket: "logs", Endpoint: server.URL}, s3.Options{Getenv: func(string) string { return "x" }})
	if err != nil {
		t.Fatal(err)
	}
	defer s3.Close(s)
	for response, want := range map[string][]error{
		"429-TooManyRequests": {bucket.ErrThrottled}, "503-SlowDown": {bucket.ErrThrottled}, "503-ServiceUnavailable": nil,
		"403-InvalidObjectState": {bucket.ErrRejected, bucket.ErrArchived}, "403-AccessDenied": {bucket.ErrRejected},
	} {
		err := bucket.Confirm(t.Context(), s, response, 1)
		for _, kind := range []error{bucket.ErrThrottled, bucket.ErrRejected, bucket.ErrArchived, bucket.ErrNotFound} {
			if err == nil || errors.Is(err, kind) != slices.Contains(want, kind) {
				t.Errorf("%s: %v, want %v", response, err, want)
			}
		}
	}
	want := []bucket.Object{{Name: "DEEP_ARCHIVE", Cold: true}, {Name: "GLACIER", Cold: true}, {Name: "GLACIER_IR"}, {Name: "STANDARD"}}
	if got, err := bucket.Objects(t.Context(), s, ""); err != nil || !slices.Equal(got, want) {
		t.Errorf("listed %v, %v", got, err)
	}
}
