package web

import (
	"fmt"
	"net/http"
	"strconv"
)

const maxDownloads = 2

// An attachment is a file that browsers save and never render (W6).
type attachment struct {
	name        string // made from the name of a topic that exists, so it has only safe characters
	contentType string
	body        []byte
}

// download returns the response that sends a file. It is built and sent in one of a few slots, because a slow client
// holds it in memory.
func (r *request) download(build func() (*attachment, error)) (any, error) {
	if !r.console.downloads.TryAcquire(r.holder) {
		return nil, statusError{http.StatusServiceUnavailable,
			fmt.Sprintf("This broker is already sending %d downloads. Try again in a moment.", maxDownloads)}
	}
	file, err := build()
	if err != nil {
		r.console.downloads.Release(r.holder)
		return nil, err
	}
	return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		defer r.console.downloads.Release(r.holder)
		w.Header().Set("Content-Type", file.contentType)
		w.Header().Set("Content-Length", strconv.Itoa(len(file.body)))
		w.Header().Set("Content-Disposition", `attachment; filename="`+file.name+`"`)
		_, _ = w.Write(file.body) // fails only if the client is gone
	}), nil
}
