// Package s3 opens a bucket.Store on an S3-compatible service, or on the directory that stands in for one. It is a
// package of its own so that the users of a Store do not link the S3 client. Package bucket has its invariants and tests.
package s3

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/encrypt"
	"github.com/streambus/streambus/broker/internal/base/bucket"
)

// Options configure access to S3. The zero value takes the keys from the process's environment.
type Options struct {
	Credentials bucket.Credentials
	Getenv      func(string) string // nil means os.Getenv
	Transport   http.RoundTripper   // nil means one that honours HTTPS_PROXY and SSL_CERT_FILE
}

// Open returns the Store at a location. It sends no request, so it succeeds during an outage.
func Open(l bucket.Location, o Options) (bucket.Store, error) {
	if l.Bucket == "" {
		return bucket.Dir(l.Dir), nil
	}
	if o.Getenv == nil {
		o.Getenv = os.Getenv
	}
	keys, err := provider(o.Credentials, o.Getenv)
	if err != nil {
		return nil, err
	}
	scheme, host, _ := strings.Cut(cmp.Or(l.Endpoint, "https://s3.amazonaws.com"), "://")
	if o.Transport == nil {
		t, err := minio.DefaultTransport(scheme == "https")
		if err != nil {
			return nil, err
		}
		t.MaxIdleConnsPerHost, t.WriteBufferSize = 128, 64<<10
		t.ResponseHeaderTimeout = 0 // on a slow link it would expire while the socket's buffer drains
		o.Transport = t
	}
	core, err := minio.NewCore(host, &minio.Options{
		Creds: keys, Secure: scheme == "https", Transport: checkedTransport{o.Transport}, MaxRetries: 1,
		Region:       cmp.Or(l.Region, o.Getenv("AWS_REGION"), "us-east-1"),
		BucketLookup: map[string]minio.BucketLookupType{"path": minio.BucketLookupPath, "virtual": minio.BucketLookupDNS}[l.Style],
	})
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", l, err)
	}
	s := &store{core: core, at: l, transport: o.Transport}
	switch l.SSE {
	case "s3":
		s.sse = encrypt.NewSSE()
	case "kms":
		s.sse, err = encrypt.NewSSEKMS(l.KMSKey, nil)
	}
	return s, err
}

// Close releases the idle connections of a Store from Open.
func Close(s bucket.Store) {
	if s, ok := s.(*store); ok {
		(&http.Client{Transport: s.transport}).CloseIdleConnections()
	}
}

// store is a Store that uses only PUT, ranged GET, ListObjectsV2 and DELETE, which every compatible service has.
type store struct {
	core      *minio.Core
	at        bucket.Location
	transport http.RoundTripper
	sse       encrypt.ServerSide // nil leaves it to the bucket's default
}

func (s *store) Put(ctx context.Context, name string, body bucket.Body) error {
	if err := bucket.CheckName(name); err != nil {
		return err
	}
	lent := body.Lend()
	defer lent.Revoke()
	// Without DisableContentSha256, plain HTTP would use aws-chunked encoding, which several services reject.
	_, err := s.core.PutObject(ctx, s.at.Bucket, s.at.Prefix+name, lent, body.Size,
		base64.StdEncoding.EncodeToString(body.MD5[:]), "", minio.PutObjectOptions{DisableContentSha256: true, ServerSideEncryption: s.sse})
	return s.explain("put", name, err)
}

func (s *store) Get(ctx context.Context, name string, offset, length int64) (io.ReadCloser, error) {
	if err := bucket.CheckName(name); err != nil {
		return nil, err
	}
	var o minio.GetObjectOptions
	switch {
	case length == 0:
		return http.NoBody, nil
	case length != bucket.ToEnd:
		o.Set("Range", fmt.Sprintf("bytes=%d-%d", offset, offset+length-1))
	case offset > 0:
		o.Set("Range", fmt.Sprintf("bytes=%d-", offset))
	}
	r, _, _, err := s.core.GetObject(ctx, s.at.Bucket, s.at.Prefix+name, o)
	if minio.ToErrorResponse(err).StatusCode == http.StatusRequestedRangeNotSatisfiable {
		return http.NoBody, nil
	}
	if err != nil || length == bucket.ToEnd {
		return r, s.explain("get", name, err)
	}
	return struct { // a store may answer a range from 0 with the whole object
		io.Reader
		io.Closer
	}{io.LimitReader(r, length), r}, nil
}

func (s *store) List(ctx context.Context, dir string, visit func(bucket.Object) error) error {
	for o := range s.core.ListObjectsIter(ctx, s.at.Bucket, minio.ListObjectsOptions{Prefix: s.at.Prefix + dir, Recursive: true}) {
		if o.Err != nil {
			return s.explain("list", dir, o.Err)
		}
		if strings.HasSuffix(o.Key, "/") { // the directory marker of a web console
			continue
		}
		cold := o.StorageClass == "GLACIER" || o.StorageClass == "DEEP_ARCHIVE"
		if err := visit(bucket.Object{Name: strings.TrimPrefix(o.Key, s.at.Prefix), Size: o.Size, Cold: cold}); err != nil {
			return err
		}
	}
	return s.explain("list", dir, ctx.Err()) // the iterator ends silently with its context
}

func (s *store) Delete(ctx context.Context, name string) error {
	if err := bucket.CheckName(name); err != nil {
		return err
	}
	err := s.explain("delete", name, s.core.RemoveObject(ctx, s.at.Bucket, s.at.Prefix+name, minio.RemoveObjectOptions{}))
	if errors.Is(err, bucket.ErrNotFound) {
		return nil
	}
	return err
}

// explain adds advice to an error. It drops the service's message, which can quote the request's credentials (O3).
func (s *store) explain(op, name string, err error) error {
	if err == nil {
		return nil
	}
	r := minio.ToErrorResponse(err)
	advice := ""
	switch r.Code {
	case "":
		if r.StatusCode == 0 {
			return fmt.Errorf("%s %s: %w", op, name, err)
		}
	case "NoSuchKey":
		return fmt.Errorf("%s %s: %w", op, name, bucket.ErrNotFound)
	case "InvalidObjectState":
		return fmt.Errorf("%s %s: %w: %w", op, name, bucket.ErrRejected, bucket.ErrArchived)
	case "NoSuchBucket":
		advice = ": create the bucket " + s.at.Bucket
	case "InvalidAccessKeyId", "SignatureDoesNotMatch", "ExpiredToken", "InvalidToken":
		advice = ": check the credentials"
	case "AccessDenied":
		advice = ": the credentials need s3:PutObject, s3:GetObject, s3:DeleteObject and s3:ListBucket, and with " +
			"SSE-KMS also kms:GenerateDataKey and kms:Decrypt. If the bucket's policy requires encryption, add sse=s3 or " +
			"sse=kms to the URL"
	case "AuthorizationHeaderMalformed", "PermanentRedirect", "InvalidRegion":
		advice = ": add the bucket's region to the URL, as ?region=" + cmp.Or(r.Region, "REGION")
	case "RequestTimeTooSkewed":
		advice = ": synchronize this machine's clock"
	}
	if r.StatusCode == http.StatusTooManyRequests || r.StatusCode >= 500 && r.Code == "SlowDown" {
		return fmt.Errorf("%s %s: %w with %d %s", op, name, bucket.ErrThrottled, r.StatusCode, r.Code)
	}
	if r.StatusCode < 500 && r.StatusCode != http.StatusRequestTimeout {
		return fmt.Errorf("%s %s: %w with %d %s%s", op, name, bucket.ErrRejected, r.StatusCode, r.Code, advice)
	}
	return fmt.Errorf("%s %s: the store responded with %d %s%s", op, name, r.StatusCode, r.Code, advice)
}
