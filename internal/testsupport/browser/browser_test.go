//go:build e2e

package browser

import (
	"bytes"
	"errors"
	"fmt"
	"image/png"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

// The tests of pages pass if Errors is empty, so each kind of error must reach it.
func TestBrowserReportsErrors(t *testing.T) {
	page := Open(t)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Security-Policy", "style-src-elem 'none'")
		fmt.Fprint(w, `<!doctype html><style></style><body style="height: 2000px; margin: 0">
			<script>console.error("logged"); throw new Error("thrown")</script>`)
	}))
	defer server.Close()
	if err := errors.Join(page.Resize(400, 300), page.Navigate(server.URL)); err != nil {
		t.Fatal(err)
	}
	hung := time.Now().Add(2 * time.Minute)
	for _, want := range []string{"Content Security Policy", "logged", "thrown"} {
		for !strings.Contains(fmt.Sprint(page.Errors()), want) {
			if time.Now().After(hung) {
				t.Fatalf("the errors do not include %q: %v", want, page.Errors())
			}
			time.Sleep(10 * time.Millisecond)
		}
	}
	if err := page.Focus("#missing"); err == nil {
		t.Error("a missing element got the focus")
	}
	image, err := page.Screenshot()
	if err != nil {
		t.Fatal(err)
	}
	if size, err := png.DecodeConfig(bytes.NewReader(image)); err != nil || size.Width != 400 || size.Height != 2000 {
		t.Errorf("the screenshot is %d by %d, want the whole document: %v", size.Width, size.Height, err)
	}
}
