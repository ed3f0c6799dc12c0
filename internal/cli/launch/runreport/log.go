package runreport

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"maps"
	"net"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"sync"
)

const (
	// keptLogs is the number of runs whose logs stay, and maxLogLines the length at which a log ends.
	keptLogs, maxLogLines = 50, 20_000
	// maxHosts bounds the hosts that a run remembers, of providers and of others.
	maxHosts = 1000
)

// Log is the log of a run. It also remembers what the report needs to explain a failure. It is safe for concurrent use.
type Log struct {
	slog.Handler
	Logger *slog.Logger
	file   *os.File // nil if no log can be written

	mu        sync.Mutex
	lines     int
	failure   string          // the last warning
	others    map[string]bool // hosts whose connections were not read
	providers map[string]trust
}

// trust is what the connections to a host have shown about their clients. A later value replaces an earlier one.
type trust int

const (
	silent    trust = iota // no request has arrived; Node.js rejects a certificate in this way
	trusting               // a request has arrived
	rejecting              // a client has ended a handshake with an alert
)

// OpenLog creates the log of a session, and removes the oldest logs. A run also works without a log.
func OpenLog(dir, session string) *Log {
	l := &Log{others: map[string]bool{}, providers: map[string]trust{}}
	out := io.Discard
	if file, err := createLogFile(dir, session); err == nil {
		l.file, out = file, file
		_ = debug.SetCrashOutput(file, debug.CrashOptions{}) // The keeper has no other place for a crash.
	}
	l.Handler = slog.NewTextHandler(out, nil)
	l.Logger = slog.New(l)
	return l
}

func createLogFile(dir, session string) (*os.File, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	entries, err := os.ReadDir(dir) // The names of sessions are in the order of their times.
	if err != nil {
		return nil, err
	}
	for _, old := range entries[:max(len(entries)+1-keptLogs, 0)] {
		_ = os.Remove(filepath.Join(dir, old.Name())) // Another run may have removed the file.
	}
	return os.OpenFile(filepath.Join(dir, session+".log"), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
}

// Handle implements slog.Handler.
func (l *Log) Handle(ctx context.Context, record slog.Record) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if record.Level >= slog.LevelWarn {
		l.failure = record.Message
		for attribute := range record.Attrs {
			if attribute.Key == "upstream" || attribute.Key == "error" {
				l.failure += ": " + attribute.Value.String()
			}
		}
	}
	l.lines++
	if l.lines > maxLogLines {
		return nil
	}
	return l.Handler.Handle(ctx, record)
}

// Passed notes a connection to a host that is no provider.
func (l *Log) Passed(host string) {
	l.mu.Lock()
	isNew := !l.others[host] && len(l.others) < maxHosts
	if isNew {
		l.others[host] = true
	}
	l.mu.Unlock()
	if isNew {
		l.Logger.Info("the program uses a host that is no known provider, so its calls are not metered", "host", host)
	}
}

// Connected notes an intercepted connection.
func (l *Log) Connected(host string) { l.observe(host, silent) }

// Requested notes a request within an intercepted connection.
func (l *Log) Requested(host string) { l.observe(host, trusting) }

// HandshakeFailed logs a failure of TLS, and notes whether the program has rejected the certificate.
func (l *Log) HandshakeFailed(host string, err error) {
	l.Logger.Info("a TLS handshake with the program has failed", "host", host, "error", err)
	if failed, ok := errors.AsType[*net.OpError](err); ok && failed.Op == "remote error" { // This is how package tls reports an alert.
		l.observe(host, rejecting)
	}
}

func (l *Log) observe(host string, shown trust) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if before, known := l.providers[host]; known || len(l.providers) < maxHosts {
		l.providers[host] = max(before, shown)
	}
}

// Explain fills in what the log knows of a report.
func (l *Log) Explain(r *Report) {
	l.mu.Lock()
	defer l.mu.Unlock()
	r.Failure = l.failure
	r.OtherHosts = slices.Sorted(maps.Keys(l.others))
	for _, host := range slices.Sorted(maps.Keys(l.providers)) {
		if l.providers[host] != trusting {
			r.DistrustedHosts = append(r.DistrustedHosts, host)
		}
	}
	if l.file != nil {
		r.Log = l.file.Name()
	}
}

// Close closes the file of the log.
func (l *Log) Close() {
	if l.file != nil {
		_ = l.file.Close() // The log only explains; the budget does not depend on it.
	}
}
