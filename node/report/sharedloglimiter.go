package report

import (
	"log/slog"
	"sync"
	"time"
)

// SharedLogLimiter is a LogLimiter for several goroutines.
type SharedLogLimiter struct {
	mu      sync.Mutex
	limiter LogLimiter
}

// Log writes the line at the given level when it is due.
func (s *SharedLogLimiter) Log(log *slog.Logger, level slog.Level, now time.Time, line string, args ...any) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.limiter.Log(log, level, now, line, args...)
}
