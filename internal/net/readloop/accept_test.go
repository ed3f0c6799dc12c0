package readloop

import (
	"errors"
	"log/slog"
	"net"
	"slices"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// scriptedListener returns one result per call of Accept; nil stands for a connection.
type scriptedListener struct {
	net.Listener
	results []error
}

func (l *scriptedListener) Accept() (net.Conn, error) {
	err := l.results[0]
	l.results = l.results[1:]
	return nil, err
}

func TestAcceptBacksOffAfterTemporaryErrors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &scriptedListener{results: []error{syscall.EMFILE, syscall.EMFILE, nil, syscall.EMFILE, nil, net.ErrClosed}}
		began := time.Now()
		var accepted []time.Duration
		err := Accept(t.Context(), l, slog.New(slog.DiscardHandler), func(net.Conn) { accepted = append(accepted, time.Since(began)) })
		if want := []time.Duration{15 * time.Millisecond, 20 * time.Millisecond}; !errors.Is(err, net.ErrClosed) || !slices.Equal(accepted, want) {
			t.Errorf("accepted at %v and returned %v, want %v and net.ErrClosed", accepted, err, want)
		}
	})
}
