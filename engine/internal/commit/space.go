package commit

import (
	"fmt"
	"syscall"
)

// createSpare creates an empty file. Unless rotation or a waiting frame requires it, Options.Claim must grant its space.
func (s *supply) createSpare(size int64) (*emptyFile, error) {
	s.mu.Lock()
	optional := len(s.used) >= minFiles && s.required == 0
	s.mu.Unlock()
	if optional && s.o.Claim != nil {
		release, ok := s.o.Claim(size)
		if !ok {
			return nil, fmt.Errorf("another commit-log file would use the reserve: %w", syscall.ENOSPC)
		}
		defer release()
	}
	return beginSpare(s.o.FS, s.spareName(), size)
}
