package node

import (
	"context"
	"errors"
	"net"
	"net/http"

	"github.com/openclaw/clawd/internal/net/fastpath"
	"github.com/openclaw/clawd/internal/net/listener"
)

// serveBothPaths serves a listener with a fast path, and with h as its general path. Of o, the caller sets Handler and Checks.
func (n *Node) serveBothPaths(l net.Listener, o fastpath.Options, h http.Handler) (stop func(context.Context) error) {
	p := n.options.Patience
	o.HeadTimeout, o.BodyTimeout = p.Header, p.Body
	o.IdleTimeout, o.WriteTimeout = p.Idle, p.Answer
	o.Logger, o.Now = n.log, n.options.Now
	listener.PreferHTTP1(l)
	fast := fastpath.Listen(l, o)
	general := listener.Serve(fast, h, listener.Options{
		Patience: p, MaxRequests: n.options.MaxConnections, Encrypted: n.credentials.Public != nil, Log: n.log, OnFailure: n.group.Fail,
		ConnState: fastpath.ConnState,
	})
	return func(ctx context.Context) error { return errors.Join(general.Stop(ctx), fast.Wait(ctx)) }
}
