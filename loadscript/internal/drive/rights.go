package drive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// ErrUnreadable means that ACLs do not allow the run to read a topic that it must verify.
var ErrUnreadable = errors.New("the records could not be verified")

// checkReadable checks, before anything is sent, that the run may read the topics back. A cluster that does not report
// authorized operations passes.
func checkReadable(ctx context.Context, admin *kadm.Client, names []string) error {
	details, err := admin.ListTopics(kadm.WithAuthorizedOps(ctx), names...)
	if err != nil {
		return fmt.Errorf("%w: checking read access to %s: %w", ErrUnreachable, topicsNamed(names), err)
	}
	for _, name := range names {
		if may := details[name].AuthorizedOperations; len(may) > 0 && !slices.Contains(may, kmsg.ACLOperationRead) {
			return fmt.Errorf("%w: ACLs do not let this run read topic %s", ErrUnreadable, name)
		}
	}
	return nil
}

// IsDenied reports whether err is an authorization failure.
func IsDenied(err error) bool {
	for _, e := range []error{ErrUnreadable, kerr.TopicAuthorizationFailed, kerr.GroupAuthorizationFailed, kerr.TransactionalIDAuthorizationFailed, kerr.ClusterAuthorizationFailed} {
		if errors.Is(err, e) {
			return true
		}
	}
	return false
}

// denied returns the authorization error of any flow. Waiting does not resolve such an error.
func (fs consumers) denied() error {
	for _, f := range fs {
		f.assignment.mu.Lock()
		last := f.assignment.lastErr
		f.assignment.mu.Unlock()
		if IsDenied(last) {
			return fmt.Errorf("%w: %s: %w", ErrUnreachable, f.name(), last)
		}
	}
	return nil
}

// ACLAdvice explains which ACLs a run needs.
func ACLAdvice(s Security) string {
	return fmt.Sprintf("a run creates, writes, reads and deletes its topics, and reads as its groups. This ACL allows that for all names that begin with loadscript-: "+
		"streambus acl create --allow %s --topic loadscript- --group loadscript- --transactional-id loadscript- --prefixed --operation all", cmp.Or(s.User, "USER"))
}
