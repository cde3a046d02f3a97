package decisions

import "github.com/streambus/streambus/broker/internal/cluster/meta"

// fitness orders brokers as leaders. Leadership moves only to a fitter broker, so nothing flaps when none is healthy.
type fitness int

const (
	unwritable fitness = iota // it is out of disk space or file descriptors
	slow                      // it is demoted
	healthy
)

func (c *change) fitness(broker int32) fitness {
	switch {
	case c.exhausted(broker):
		return unwritable
	case c.image.Demoted(broker):
		return slow
	}
	return healthy
}

// needsDemoted reports whether a partition can get its replicas on live brokers only with the help of a demoted one.
func needsDemoted(i *meta.Image, factor int) bool {
	others := 0
	for id, b := range i.Registered {
		if !i.Cordoned(id) && !b.Fenced {
			others++
		}
	}
	return factor > others
}

// AwaitsDemoted reports whether a reassignment has a demoted target replica, and all its other target replicas are in
// sync. It completes only when all are, so the leader must admit the demoted ones until then.
func AwaitsDemoted(at meta.Replicas, demoted []int32) bool {
	if len(demoted) == 0 || len(at.Adding)+len(at.Removing) == 0 {
		return false
	}
	target := minus(at.Brokers, at.Removing)
	others := minus(target, demoted)
	return len(others) < len(target) && len(minus(others, at.ISR)) == 0
}
