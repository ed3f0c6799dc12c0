package report

import (
	"context"
	"log/slog"
	"sync"
	"time"
)

// LogLimiter limits a line that a loop would repeat: it is logged at once, then after pauses
// that double up to lastRepeat, and at debug level between them. The zero value is ready. Only
// one goroutine may use it.
type LogLimiter struct {
	next  time.Time
	pause time.Duration
}

const (
	firstRepeat = 10 * time.Second
	lastRepeat  = 10 * time.Minute
)

// Log writes the line at the given level when it is due.
func (r *LogLimiter) Log(log *slog.Logger, level slog.Level, now time.Time, line string, args ...any) {
	if now.Before(r.next) {
		level = slog.LevelDebug
	} else {
		r.pause = min(max(2*r.pause, firstRepeat), lastRepeat)
		r.next = now.Add(r.pause)
	}
	log.Log(context.Background(), level, line, args...)
}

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
