package cluster

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/meta"
	"github.com/streambus/streambus/broker/internal/quorum"
)

// TestUnseat takes the vote from a broker while another member votes whose broker is not registered any more: that one stays who it is.
func TestUnseat(t *testing.T) {
	t.Parallel()
	here, dir := time.Now(), meta.NewUUID()
	all := []Seat{
		{Broker: meta.NoBroker, Votes: true, member: 7}, {Broker: 1, Directory: dir, Votes: true, Heard: here, member: 9},
		{Broker: 2, Directory: meta.NewUUID(), Votes: true, Heard: here, member: 3}, {Broker: 3, Directory: meta.NewUUID(), member: 11},
		{Broker: 4, Directory: meta.NewUUID(), Heard: here, member: 5},
	}
	voters, learners, err := unseat(all, 1, dir)
	if err != nil || !slices.Equal(voters, []quorum.Member{3, 5, 7}) || !slices.Equal(learners, []quorum.Member{9, 11}) {
		t.Errorf("%v vote and %v learn, %v", voters, learners, err)
	}
	if _, _, err := unseat(all, meta.NoBroker, meta.UUID{}); !errors.Is(err, ErrNoVote) {
		t.Errorf("the vote of nobody is taken: %v", err)
	}
	if _, _, err := unseat(all[:4], 1, dir); !errors.Is(err, ErrVoters) {
		t.Errorf("nobody takes its place: %v", err)
	}
}
