package admin

import (
	"errors"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// TestUsersOnKafka uses a cluster that, like Apache Kafka, rejects a request that names one user twice.
func TestUsersOnKafka(t *testing.T) {
	cluster, c := fake(t)
	cluster.ControlKey(kmsg.AlterUserSCRAMCredentials.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		req := r.(*kmsg.AlterUserSCRAMCredentialsRequest)
		if len(req.Upsertions)+len(req.Deletions) < 2 {
			return nil, nil, false
		}
		resp := req.ResponseKind().(*kmsg.AlterUserSCRAMCredentialsResponse)
		resp.Results = []kmsg.AlterUserSCRAMCredentialsResponseResult{{User: "mirror", ErrorCode: kerr.DuplicateResource.Code}}
		return resp, nil, true
	})
	if _, err := c.SetPassword(t.Context(), "mirror", "secret", true); err != nil {
		t.Fatal(err)
	}
	users, err := c.Users(t.Context(), "mirror")
	if err != nil || !slices.Equal(users[0].Mechanisms, []string{"SCRAM-SHA-256", "SCRAM-SHA-512"}) {
		t.Fatalf("%v, %v", users, err)
	}
	if err := c.DeleteUser(t.Context(), "mirror"); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Users(t.Context(), "mirror"); !errors.Is(err, ErrNoUser) {
		t.Errorf("after deletion: %v", err)
	}
}
