package s3

import (
	"bytes"
	"encoding/xml"
	"fmt"
	"io"
	"net/http"
	"strings"
)

// checkedTransport rejects the responses that the S3 client would believe although they are not S3's (O5). Gateways and
// proxies answer with pages of their own, and S3 itself may report an error with status 200.
type checkedTransport struct{ http.RoundTripper }

func (t checkedTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	resp, err := t.RoundTripper.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	if flaw := flawOf(req, resp); flaw != "" {
		resp.Body.Close()
		return nil, fmt.Errorf("the response has status %d, but %s; check the endpoint and any proxy", resp.StatusCode, flaw)
	}
	return resp, nil
}

// flawOf returns what is wrong with a response, or "".
func flawOf(req *http.Request, resp *http.Response) string {
	switch status, wanted := resp.StatusCode, req.Header.Get("Range"); {
	case status == http.StatusNotFound && req.Method == http.MethodGet:
		if rootElement(resp) != "Error" {
			return "is no S3 error"
		}
	case status != http.StatusOK && status != http.StatusPartialContent:
	case req.Method == http.MethodPut:
		if resp.Header.Get("ETag") == "" { // its value proves nothing: with SSE-KMS it is not the MD5
			return "no ETag"
		}
	case req.URL.Query().Has("list-type"):
		if rootElement(resp) != "ListBucketResult" {
			return "is no listing"
		}
	case wanted != "":
		first, _, _ := strings.Cut(strings.TrimPrefix(wanted, "bytes="), "-")
		if got := resp.Header.Get("Content-Range"); !strings.HasPrefix(got, "bytes "+first+"-") && (got != "" || first != "0") {
			return "not the requested range"
		}
	}
	return ""
}

// rootElement returns the name of the first XML element of a response, or "". The body stays unread for the caller.
func rootElement(resp *http.Response) string {
	body, head := resp.Body, new(bytes.Buffer)
	resp.Body = struct {
		io.Reader
		io.Closer
	}{io.MultiReader(head, body), body}
	for d := xml.NewDecoder(io.TeeReader(io.LimitReader(body, 64<<10), head)); ; {
		token, err := d.RawToken()
		if err != nil {
			return ""
		}
		if start, ok := token.(xml.StartElement); ok {
			return start.Name.Local
		}
	}
}
