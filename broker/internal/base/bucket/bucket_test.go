package bucket_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/broker/internal/base/bucket"
	"github.com/streambus/streambus/broker/internal/base/bucket/s3"
	"github.com/streambus/streambus/broker/internal/testsupport/buckettest"
)

func TestContract(t *testing.T) {
	for name, s := range map[string]bucket.Store{
		"directory": bucket.Dir(filepath.Join(t.TempDir(), "new")),
		"memory":    new(buckettest.Memory),
		"wrapped":   buckettest.Wrap(new(buckettest.Memory)),
	} {
		t.Run(name, func(t *testing.T) { buckettest.Contract(t, s, 3) })
	}
}

// stalled is a body whose first read signals, and whose reads never end the body.
type stalled struct {
	reading  func()
	returned bool
}

func (s *stalled) Read([]byte) (int, error) {
	s.reading()
	if s.returned {
		panic("the body was read after Put returned")
	}
	return 0, nil
}

func TestDirectoryHidesAnUnfinishedPut(t *testing.T) {
	root := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		var during []os.DirEntry
		body := &stalled{reading: func() {
			during, _ = os.ReadDir(filepath.Join(root, "a"))
			cancel()
		}}
		err := bucket.Dir(root).Put(ctx, "a/b", bucket.Body{Reader: body, Size: 1})
		body.returned = true
		if left, err := os.ReadDir(filepath.Join(root, "a")); len(left) > 0 || err != nil {
			t.Errorf("the cancelled Put returned before it had removed %v, %v", left, err)
		}
		if object, ok := bucket.Partial(during[0].Name()); !errors.Is(err, context.Canceled) || !ok || object != "b" {
			t.Errorf("%v, with the file %s", err, during[0].Name())
		}
	})
	if left, err := bucket.Objects(t.Context(), bucket.Dir(root), ""); len(left) > 0 || err != nil {
		t.Errorf("left %v, %v", left, err)
	}
}

const secret = "hunter2secret"

func TestParse(t *testing.T) {
	for raw, want := range map[string]bucket.Location{
		"/mnt/b": {Dir: "/mnt/b"}, "file:///mnt/b": {Dir: "/mnt/b"}, "b": {Dir: "b"},
		"s3://logs": {Bucket: "logs"},
		"s3://logs?sse=kms&kms-key=arn:aws:kms:eu-west-1:1:key/a-b": {Bucket: "logs", SSE: "kms", KMSKey: "arn:aws:kms:eu-west-1:1:key/a-b"},
		"s3://logs/a/b/?region=eu-west-1&endpoint=http://h:9000/&style=path": {
			Bucket: "logs", Prefix: "a/b/", Endpoint: "http://h:9000", Region: "eu-west-1", Style: "path"},
	} {
		if got, err := bucket.Parse(raw); got != want || err != nil {
			t.Errorf("%s: %+v, %v", raw, got, err)
		}
	}
	for raw, want := range map[string]string{
		"":                            "must be s3://",
		"s3:/logs":                    "must be s3://",
		"s3://logs?sse=yes":           "s3 or kms",
		"s3://logs?kms-key=k":         "needs sse=kms",
		"gs://logs":                   "must be s3://",
		"s3://host:9000/logs":         "?endpoint=",
		"s3://logs/a/../b":            "prefix",
		"s3://logs?endpoint=h:9000":   "endpoint must be",
		"s3://logs?region=a&region=b": "twice",
		"s3://logs?secret=" + secret:  "only parameters",
		"s3://id:" + secret + "@logs": "credentials",
		"s3://logs?endpoint=https://id:" + secret + "@h": "credentials",
	} {
		if _, err := bucket.Parse(raw); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), secret) {
			t.Errorf("%s: %v, want %s", raw, err, want)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add("s3://logs/a/b?region=eu-west-1&endpoint=http://h:9000")
	f.Fuzz(func(t *testing.T, raw string) {
		if l, err := bucket.Parse(raw); err == nil {
			if again, err := bucket.Parse(l.String()); again != l || err != nil {
				t.Errorf("%+v prints as %s, which gives %+v, %v", l, l, again, err)
			}
		}
	})
}

// TestS3Requests checks what a mock receives. The contract runs against a real server in the end-to-end tests.
func TestS3Requests(t *testing.T) {
	requests := make(chan http.Header, 10)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requests <- r.Header
		code, status := filepath.Base(r.URL.Path), http.StatusServiceUnavailable
		if strings.HasPrefix(code, "NoSuch") {
			status = http.StatusNotFound
		}
		w.WriteHeader(status)
		fmt.Fprintf(w, "<Error><Code>%s</Code><Message>%s</Message></Error>", code, r.Header.Get("X-Amz-Security-Token"))
	}))
	defer server.Close()
	keys := filepath.Join(t.TempDir(), "keys")
	os.WriteFile(keys, []byte("[p]\naws_access_key_id=fromfile\naws_secret_access_key=s\naws_session_token="+secret), 0o600)
	env := map[string]string{"AWS_ACCESS_KEY_ID": "fromenv", "AWS_SECRET_ACCESS_KEY": "s", "AWS_SESSION_TOKEN": secret,
		"AWS_SHARED_CREDENTIALS_FILE": keys, "AWS_PROFILE": "p"}
	open := func(c bucket.Credentials) (bucket.Store, error) {
		return s3.Open(bucket.Location{Bucket: "logs", Endpoint: server.URL},
			s3.Options{Credentials: c, Getenv: func(k string) string { return env[k] }})
	}
	for _, source := range []bucket.Credentials{bucket.EnvCredentials, bucket.FileCredentials} {
		s, err := open(source)
		if err != nil {
			t.Fatal(err)
		}
		defer s3.Close(s)
		err = s.Put(t.Context(), "SlowDown", bucket.Bytes([]byte("x")))
		if err == nil || !strings.Contains(err.Error(), "503 SlowDown") || strings.Contains(err.Error(), secret) || len(requests) != 1 {
			t.Fatalf("%v, after %d requests", err, len(requests))
		}
		// Several services reject the newer checksum headers and chunked signatures.
		h := strings.ToLower(fmt.Sprint(<-requests))
		if !strings.Contains(h, "content-md5") || !strings.Contains(h, "credential=from"+string(source)) ||
			strings.Contains(h, "x-amz-checksum") || strings.Contains(h, "aws-chunked") || strings.Contains(h, "streaming") {
			t.Errorf("the headers of a PUT: %s", h)
		}
		for code, missing := range map[string]bool{"NoSuchKey": true, "NoSuchBucket": false, "SlowDown": false} {
			if _, err := s.Get(t.Context(), code, 0, 1); err == nil || errors.Is(err, bucket.ErrNotFound) != missing {
				t.Errorf("%s: %v", code, err)
			}
			<-requests
		}
	}

	os.WriteFile(keys, []byte(secret), 0o600)
	delete(env, "AWS_ACCESS_KEY_ID")
	for _, source := range []bucket.Credentials{bucket.EnvCredentials, bucket.FileCredentials} {
		if _, err := open(source); err == nil || strings.Contains(err.Error(), secret) {
			t.Errorf("%s without keys: %v", source, err)
		}
	}
}

// mockS3 returns a Store whose requests go to a handler.
func mockS3(t *testing.T, at bucket.Location, handle http.HandlerFunc) bucket.Store {
	server := httptest.NewServer(handle)
	t.Cleanup(server.Close)
	at.Bucket, at.Endpoint = "logs", server.URL
	env := map[string]string{"AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": secret}
	s, err := s3.Open(at, s3.Options{Getenv: func(k string) string { return env[k] }})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s3.Close(s) })
	return s
}

func TestForeignResponsesAreErrors(t *testing.T) {
	for _, c := range []struct {
		status int
		body   string
	}{
		{200, "<html><body>Down for maintenance</body></html>"}, {200, "<Error><Code>InternalError</Code></Error>"}, {200, ""},
		{200, "<ListBucketResult><Contents><Key>a"}, {404, "<html>no such route</html>"}, {404, ""},
	} {
		s := mockS3(t, bucket.Location{}, func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Last-Modified", "Mon, 02 Jan 2006 15:04:05 GMT")
			w.WriteHeader(c.status)
			io.WriteString(w, c.body)
		})
		_, listed := bucket.Objects(t.Context(), s, "backups/")
		for op, err := range map[string]error{"list": listed, "put": s.Put(t.Context(), "a", bucket.Bytes([]byte("x"))),
			"confirm": bucket.Confirm(t.Context(), s, "a", 10)} {
			if err == nil || op != "put" && errors.Is(err, bucket.ErrNotFound) || errors.Is(err, bucket.ErrSize) {
				t.Errorf("%s, answered with %d %q: %v", op, c.status, c.body, err)
			}
		}
	}
}

func TestServerSideEncryption(t *testing.T) {
	for at, want := range map[bucket.Location]string{{}: " ", {SSE: "s3"}: "AES256 ", {SSE: "kms"}: "aws:kms ",
		{SSE: "kms", KMSKey: "alias/logs"}: "aws:kms alias/logs"} {
		s := mockS3(t, at, func(w http.ResponseWriter, r *http.Request) {
			const header = "X-Amz-Server-Side-Encryption"
			if got := r.Header.Get(header) + " " + r.Header.Get(header+"-Aws-Kms-Key-Id"); got != want {
				t.Errorf("%+v sends %q", at, got)
			}
			w.Header().Set("ETag", `"not the MD5"`)
		})
		if err := s.Put(t.Context(), "a", bucket.Bytes([]byte("x"))); err != nil {
			t.Error(err)
		}
	}
}

// slowLink takes a kilobyte of an upload every second, up to a limit.
type slowLink struct {
	bucket.Store
	limit int64
}

func (s slowLink) Put(ctx context.Context, _ string, body bucket.Body) error {
	for sent := int64(0); sent < body.Size && ctx.Err() == nil; time.Sleep(time.Second) {
		n, _ := io.CopyN(io.Discard, body.Reader, min(1<<10, s.limit-sent))
		sent += n
	}
	return ctx.Err()
}

func TestOnlyAStalledRequestTimesOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for limit, want := range map[int64]error{1 << 20: nil, 1 << 19: bucket.ErrStalled, 0: bucket.ErrStalled} {
			err := bucket.CancelStalled(slowLink{limit: limit}).Put(t.Context(), "a", bucket.Bytes(make([]byte, 1<<20)))
			if !errors.Is(err, want) {
				t.Errorf("a link that carries %d bytes: %v", limit, err)
			}
		}
	})
}
