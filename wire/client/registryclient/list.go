package registryclient

import (
	"context"
	"fmt"
	"net/http"
	"strings"
)

const (
	// pageSize keeps a page of schemas below maxResponse.
	pageSize = 200
	// maxListed ends a listing that would otherwise never end.
	maxListed = 1 << 21
)

// List returns all pages of a listing of names or numbers. path may have a query.
func List[T comparable](ctx context.Context, c *Client, path string) ([]T, error) {
	return ListFunc(ctx, c, path, func(entry T) T { return entry })
}

// ListFunc is List for entries that key identifies. A short page is not the last one, because a registry may have a lower
// limit of its own. One that limits a listing and cannot page it goes unnoticed here.
func ListFunc[T any, K comparable](ctx context.Context, c *Client, path string, key func(T) K) ([]T, error) {
	all, seen := []T{}, map[K]bool{}
	get := func(path string) (received, added int, err error) {
		var page []T
		err = c.Call(ctx, http.MethodGet, path, nil, &page)
		for _, entry := range page {
			if k := key(entry); !seen[k] {
				all, seen[k] = append(all, entry), true
				added++
			}
		}
		return len(page), added, err
	}
	separator := "?"
	if strings.Contains(path, "?") {
		separator = "&"
	}
	for offset := 0; offset < maxListed; {
		received, added, err := get(fmt.Sprintf("%s%soffset=%d&limit=%d", path, separator, offset, pageSize))
		switch {
		case offset == 0 && HasStatus(err, http.StatusBadRequest), added == 0 && received == pageSize:
			// The registry refuses the parameters, or applies the limit but not the offset.
			if _, _, err := get(path); err != nil {
				return nil, err
			}
			return all, nil
		case offset > 0 && IsMissing(err):
			// A registry may take an empty page of versions for a missing subject.
			return all, nil
		case err != nil:
			return nil, err
		case added == 0:
			// The page is empty, or the registry ignores the parameters and has sent everything again.
			return all, nil
		}
		offset += received
	}
	return nil, fmt.Errorf("a listing has more than %d entries", maxListed)
}
