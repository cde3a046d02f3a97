package client

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"

	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/aws"
)

// MSKIAM is the SASL mechanism of Amazon MSK's IAM access control. Only a properties file selects it, so nothing else
// makes a client read AWS credentials or contact a metadata service.
const MSKIAM = "AWS_MSK_IAM"

// mskIAM returns a mechanism that takes the first of: the given profile, the keys in the environment, the profile of the
// environment or the default one, and the role of the pod, container or instance.
func mskIAM(profile string) sasl.Mechanism {
	role := roleCredentials()
	return aws.ManagedStreamingIAM(func(context.Context) (aws.Auth, error) {
		v, err := awsCredentials(profile, role)
		return aws.Auth{AccessKey: v.AccessKeyID, SecretKey: v.SecretAccessKey, SessionToken: v.SessionToken}, err
	})
}

func awsCredentials(profile string, role *credentials.Credentials) (credentials.Value, error) {
	usable := func(v credentials.Value) bool { return v.AccessKeyID != "" && v.SecretAccessKey != "" }
	if v, _ := new(credentials.EnvAWS).RetrieveWithCredContext(nil); profile == "" && usable(v) {
		return v, nil
	}
	profile = cmp.Or(profile, os.Getenv("AWS_PROFILE"))
	file := &credentials.FileAWSCredentials{Profile: cmp.Or(profile, "default"),
		Filename: cmp.Or(os.Getenv("AWS_SHARED_CREDENTIALS_FILE"), filepath.Join(os.Getenv("HOME"), ".aws", "credentials"))}
	v, _ := file.RetrieveWithCredContext(nil) // a parser's error would quote the file
	switch {
	case usable(v):
		return v, nil
	case profile != "":
		return v, fmt.Errorf("%w for %s: %s must have aws_access_key_id and aws_secret_access_key under [%s]",
			ErrNoCredentials, MSKIAM, file.Filename, profile)
	}
	const advice = "set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_PROFILE"
	if role == nil {
		return v, fmt.Errorf("%w for %s: %s", ErrNoCredentials, MSKIAM, advice)
	}
	v, err := role.GetWithContext(nil)
	if err != nil {
		return v, fmt.Errorf("%w for %s from a role (%v): %s", ErrNoCredentials, MSKIAM, err, advice)
	}
	return v, nil
}

// roleCredentials returns the self-renewing credentials of a role, or nil if the environment leaves no source for one.
// It honours the AWS SDKs' variables for the endpoints.
func roleCredentials() *credentials.Credentials {
	iam := &credentials.IAM{Client: &http.Client{Timeout: credentialsTimeout}}
	switch {
	case os.Getenv("AWS_WEB_IDENTITY_TOKEN_FILE") != "":
		iam.Endpoint = os.Getenv("AWS_ENDPOINT_URL_STS")
	case os.Getenv("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI") != "", os.Getenv("AWS_CONTAINER_CREDENTIALS_FULL_URI") != "":
	case strings.EqualFold(os.Getenv("AWS_EC2_METADATA_DISABLED"), "true"):
		return nil
	default:
		iam.Endpoint = os.Getenv("AWS_EC2_METADATA_SERVICE_ENDPOINT")
	}
	return credentials.New(iam)
}
