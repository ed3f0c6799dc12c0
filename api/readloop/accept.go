package readloop

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"time"
)

// Accept passes each connection of l to start, and returns the first permanent error, such as net.ErrClosed. After a
// temporary error, such as a lack of file descriptors, it backs off as net/http does. The end of ctx ends that wait.
func Accept(ctx context.Context, l net.Listener, log *slog.Logger, start func(net.Conn)) error {
	var delay time.Duration
	for {
		c, err := l.Accept()
		if err == nil {
			delay = 0
			start(c)
			continue
		}
		var temporary interface{ Temporary() bool }
		if !errors.As(err, &temporary) || !temporary.Temporary() {
			return err
		}
		delay = min(max(2*delay, 5*time.Millisecond), time.Second)
		log.Warn("accept failed, trying again", "error", err, "in", delay)
		select {
		case <-time.After(delay):
		case <-ctx.Done():
			return err
		}
	}
}
