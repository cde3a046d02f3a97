package follow

import "time"

// unreached is how long a leader may not be reached before somebody should know: others lead in the place of one that is gone much sooner.
const unreached = 10 * time.Second

// lack is that there is no way to a leader, as the log is told of it. The leader may be there for others, and lead for as long as that lasts.
type lack struct {
	said  error     // what was logged last, for who looks closely
	since time.Time // zero: there is a way
	told  bool      // everybody
}

func (l *lack) of(s *source, err error) {
	log := s.f.o.Logger
	if l.said == nil || l.said.Error() != err.Error() {
		log.Debug("cannot copy from a leader; trying again", "broker", s.leader, "err", err)
		l.said = err
	}
	if l.since.IsZero() {
		l.since = time.Now()
	}
	if !l.told && time.Since(l.since) >= unreached {
		l.told = true
		log.Warn("this broker cannot copy from a leader, which others reach: look at that broker's name, at its certificate, and at the network between them",
			"leader", s.leader, "address", s.f.o.Target(s.leader).Address, "err", err)
	}
}

// over says that the leader has answered.
func (l *lack) over(s *source) {
	if l.told {
		s.f.o.Logger.Info("this broker copies from the leader again", "leader", s.leader)
	}
	*l = lack{}
}
