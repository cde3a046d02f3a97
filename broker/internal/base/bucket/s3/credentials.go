package s3

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/streambus/streambus/broker/internal/base/bucket"
)

func provider(c bucket.Credentials, getenv func(string) string) (*credentials.Credentials, error) {
	switch c {
	case bucket.EnvCredentials, "":
		id, secret := getenv("AWS_ACCESS_KEY_ID"), getenv("AWS_SECRET_ACCESS_KEY")
		if id == "" || secret == "" {
			return nil, errors.New("no credentials for S3: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, " +
				"or choose file or role credentials")
		}
		return credentials.NewStaticV4(id, secret, getenv("AWS_SESSION_TOKEN")), nil
	case bucket.FileCredentials:
		f := &keyFile{
			path:    cmp.Or(getenv("AWS_SHARED_CREDENTIALS_FILE"), filepath.Join(getenv("HOME"), ".aws", "credentials")),
			profile: cmp.Or(getenv("AWS_PROFILE"), "default"),
		}
		_, err := f.Retrieve()
		return credentials.New(f), err
	case bucket.RoleCredentials:
		return credentials.New(&credentials.IAM{Client: &http.Client{Timeout: 10 * time.Second}}), nil
	}
	return nil, fmt.Errorf("credentials must be env, file or role, not %q", string(c))
}

// keyFile reads an AWS credentials file again every minute, so that keys can be rotated without a restart.
type keyFile struct {
	credentials.Expiry
	path, profile string
}

func (f *keyFile) Retrieve() (credentials.Value, error) { return f.RetrieveWithCredContext(nil) }

func (f *keyFile) RetrieveWithCredContext(cc *credentials.CredContext) (credentials.Value, error) {
	if _, err := os.Stat(f.path); err != nil {
		return credentials.Value{}, fmt.Errorf("no credentials for S3: %w", err)
	}
	v, err := (&credentials.FileAWSCredentials{Filename: f.path, Profile: f.profile}).RetrieveWithCredContext(cc)
	if err != nil || v.AccessKeyID == "" || v.SecretAccessKey == "" { // a parser's error would quote the file (O3)
		return credentials.Value{}, fmt.Errorf("no credentials for S3: %s must be readable, and have aws_access_key_id "+
			"and aws_secret_access_key under [%s]", f.path, f.profile)
	}
	f.SetExpiration(time.Now().Add(time.Minute), 0)
	return v, nil
}
