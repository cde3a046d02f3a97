package bucket

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strings"
)

// Location is a parsed remote.storage.url. Either Dir or Bucket is set.
type Location struct {
	Dir string

	Bucket   string
	Prefix   string // empty, or ends with a slash
	Endpoint string // http(s)://host[:port]; empty means Amazon S3
	Region   string // empty means AWS_REGION, or else us-east-1
	Style    string // path or virtual; empty lets the endpoint decide
	SSE      string // server-side encryption: s3 or kms; empty means the bucket's default
	KMSKey   string // ID, alias or ARN; empty means the service's own key
}

const urlForm = "s3://BUCKET/PREFIX?endpoint=https://HOST&region=REGION, or the path of a directory"

var (
	bucketName = regexp.MustCompile(`^[a-z0-9][a-z0-9.-]{1,61}[a-z0-9]$`)
	regionName = regexp.MustCompile(`^[A-Za-z0-9_-]{1,64}$`)
	kmsKey     = regexp.MustCompile(`^[A-Za-z0-9:/_.-]+$`)

	errKeysInURL = errors.New("it must not contain credentials: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY")
)

// Parse parses a URL or a path. Its errors do not repeat the input, which may hold a misplaced secret (O3).
func Parse(raw string) (Location, error) {
	scheme, rest, isURL := strings.Cut(raw, "://")
	switch {
	case raw == "" || !isURL && strings.HasPrefix(raw, "s3:"):
		return Location{}, errors.New("it must be " + urlForm)
	case !isURL:
		return Location{Dir: raw}, nil
	case scheme == "file" && strings.HasPrefix(rest, "/"):
		return Location{Dir: rest}, nil
	case strings.Contains(rest, "@"):
		return Location{}, errKeysInURL
	}
	u, err := url.Parse(raw)
	if err != nil || u.Scheme != "s3" || u.Fragment != "" {
		return Location{}, errors.New("it must be " + urlForm)
	}
	l := Location{Bucket: u.Host}
	if !bucketName.MatchString(l.Bucket) {
		return Location{}, errors.New("the name after s3:// must be a bucket's, of 3 to 63 lower-case letters, digits, " +
			"dots and hyphens; the server goes into ?endpoint=https://HOST")
	}
	if prefix := strings.Trim(u.Path, "/"); prefix != "" {
		l.Prefix = prefix + "/"
		if !fs.ValidPath(prefix) || prefix == "." {
			return Location{}, errors.New("the prefix must not have empty, . or .. elements")
		}
	}
	if err := l.parseQuery(u.RawQuery); err != nil {
		return Location{}, err
	}
	return l, nil
}

func (l *Location) parseQuery(raw string) error {
	query, err := url.ParseQuery(raw)
	if err != nil {
		return errors.New("it must be " + urlForm)
	}
	for _, key := range slices.Sorted(maps.Keys(query)) {
		if len(query[key]) > 1 {
			return errors.New("a parameter is given twice")
		}
		switch value := query.Get(key); key {
		case "endpoint":
			e, err := url.Parse(strings.TrimSuffix(value, "/"))
			if err != nil || e.Scheme != "http" && e.Scheme != "https" || e.Host == "" || e.String() != e.Scheme+"://"+e.Host {
				return errors.New("endpoint must be https://HOST[:PORT] or http://HOST[:PORT]")
			}
			l.Endpoint = e.String()
		case "region":
			l.Region = value
			if !regionName.MatchString(value) {
				return errors.New("region must be a name like eu-west-1")
			}
		case "style":
			l.Style = value
			if value != "path" && value != "virtual" {
				return errors.New("style must be path or virtual")
			}
		case "sse":
			l.SSE = value
			if value != "s3" && value != "kms" {
				return errors.New("sse must be s3 or kms")
			}
		case "kms-key":
			l.KMSKey = value
			if !kmsKey.MatchString(value) || query.Get("sse") != "kms" {
				return errors.New("kms-key must be the ID, alias or ARN of a key, and needs sse=kms")
			}
		default:
			return errors.New("its only parameters are endpoint, region, style, sse and kms-key")
		}
	}
	return nil
}

// String returns the location in the form that Parse reads.
func (l Location) String() string {
	if l.Bucket == "" {
		if strings.Contains(l.Dir, "://") {
			return "file://" + l.Dir
		}
		return l.Dir
	}
	u := url.URL{Scheme: "s3", Host: l.Bucket, Path: strings.TrimSuffix("/"+l.Prefix, "/")}
	var query []string
	for _, p := range [][2]string{{"endpoint", l.Endpoint}, {"region", l.Region}, {"style", l.Style}, {"sse", l.SSE},
		{"kms-key", l.KMSKey}} {
		if p[1] != "" {
			query = append(query, fmt.Sprintf("%s=%s", p[0], p[1]))
		}
	}
	u.RawQuery = strings.Join(query, "&")
	return u.String()
}

// Credentials says where the keys for S3 come from. There is no fallback from one source to another (O4).
type Credentials string

// The values of remote.storage.credentials.
const (
	EnvCredentials  Credentials = "env"  // AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_SESSION_TOKEN
	FileCredentials Credentials = "file" // the profile AWS_PROFILE in AWS_SHARED_CREDENTIALS_FILE or ~/.aws/credentials
	RoleCredentials Credentials = "role" // the web identity, container or instance role
)
