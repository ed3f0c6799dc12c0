package node

import (
	"context"
	"errors"
	"net"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/internal/net/connlimit"
	"github.com/openclaw/clawd/internal/net/fastpath"
	"github.com/openclaw/clawd/internal/net/network"
	"github.com/openclaw/clawd/internal/protocol/envoy"
	"github.com/openclaw/clawd/internal/protocol/resp"
	"github.com/openclaw/clawd/ratelimit"
)

// Gateways are the addresses (host:port) of the listeners for clients with other protocols than the
// API. Each gateway translates requests into operations of the API. The TLS files, API keys and
// quotas of HTTPAddr apply to it. Port 0 selects a free port. Default: none listens.
type Gateways struct {
	// Redis is for clients of Redis.
	Redis string
	// RedisDurability is when the Redis listener answers a write: ratelimit.Sync when it is on disk, ratelimit.Async at once, and
	// RedisAsyncCounters at once only for counters. Of the writes that are answered at once, a crash loses those since the last completed
	// flush began, see Options.FlushInterval. Default: Sync.
	RedisDurability ratelimit.Durability
	// RedisWindows has items PREFIX=DURATION. If a single command increments a key with such a prefix, and the key has no expiry, it gets
	// one after that duration. So the window of a limiter ends although the EXPIRE that should follow never arrives.
	RedisWindows []string
	// RedisAllowFlush permits FLUSHDB in database 0, where it also deletes the keys of the HTTP API. Other databases, and API keys with
	// a prefix of the store, need no permission.
	RedisAllowFlush bool
	// Check is for HTTP gateways that ask before they forward a request.
	Check string
	// Sidecar is for programs that call language models through the node.
	Sidecar SidecarGateway
	// Envoy is for the rate limit filters of Envoy, with gRPC.
	Envoy string
	// EnvoyAtomic makes the descriptors of a request from Envoy consume nothing if another one is denied.
	EnvoyAtomic bool
}

// gateway is one of them.
type gateway struct {
	name string // in settings, metrics and the log
	addr *string
	// serve answers connections until stop. stop waits for requests in progress until ctx ends.
	serve func(n *Node, l net.Listener) (stop func(ctx context.Context) error, err error)
}

func (g *Gateways) list() []gateway {
	return []gateway{
		{"sidecar", &g.Sidecar.Addr, g.Sidecar.serve}, // stops last: its streams may take long
		{"redis", &g.Redis, (*Node).serveRedis},
		{"check", &g.Check, (*Node).serveCheck},
		{"envoy", &g.Envoy, (*Node).serveEnvoy},
	}
}

// validate checks the addresses. protected and protection are those of the public listener.
func (g Gateways) validate(c *complaints, protected bool, protection string) {
	g.Sidecar.validate(c)
	if d := g.RedisDurability; d != "" && d != ratelimit.Sync && d != ratelimit.Async && d != RedisAsyncCounters {
		c.add("redis durability is %q: use sync, async-counters or async", d)
	}
	if _, err := resp.ParseWindowLengths(g.RedisWindows); err != nil {
		c.add("redis windows: %v", err)
	}
	for _, gw := range g.list() {
		if *gw.addr != "" {
			c.listener(gw.name+" address", *gw.addr, protected, protection)
		}
	}
}

// openGateways serves the configured gateways, and returns where they listen.
func (n *Node) openGateways(ctx context.Context, g Gateways) (Gateways, error) {
	n.followWaiting()
	for _, gw := range g.list() {
		if *gw.addr == "" {
			continue
		}
		l, err := network.Listen(ctx, n.options.Network, gw.name, *gw.addr)
		if err != nil {
			return g, err
		}
		*gw.addr = l.Addr().String()
		l = n.markOtherUsers(n.connections.limit(l, gw.name, n.gatewayBounds(), nil))
		if n.credentials.Public != nil {
			l = n.credentials.Public.Wrap(l, n.options.Patience.Header)
		}
		stop, err := gw.serve(n, l)
		if err != nil {
			return g, errors.Join(err, l.Close())
		}
		n.cleanups.add(gw.name+" listener", stop)
	}
	return g, nil
}

// gatewayBounds limits the connections of each gateway to those of the public listener, and to an eighth
// of the file descriptors: half of them are for the public listener.
func (n *Node) gatewayBounds() connlimit.Bounds {
	total := n.options.MaxConnections
	if most, known := descriptors(); known {
		total = max(min(total, most/8), 1)
	}
	perAddress := n.options.MaxConnectionsPerAddress
	if perAddress == 0 {
		perAddress = max(total/2, 1)
	}
	return connlimit.Bounds{Total: total, PerAddress: min(perAddress, total)}
}

// gatewayOptions are what admits and counts the requests of a gateway.
func (n *Node) gatewayOptions() api.Options {
	return api.Options{
		Gate: n.guard, Loaded: n.up, Logger: n.log, Registerer: n.registry, Now: n.options.Now, ClockCorrection: n.clock.Correction,
		Audit: n.auditor.Record,
	}
}

func (n *Node) serveCheck(l net.Listener) (stop func(context.Context) error, err error) {
	o := n.gatewayOptions()
	o.Public, o.LegacyHeaders = n.backend(), n.options.LegacyHeaders
	newHandler := api.NewCheck
	if n.edge != nil {
		newHandler = n.edge.API().NewCheck
	}
	h, err := newHandler(o)
	if err != nil {
		return nil, err
	}
	fast, err := api.NewFastCheck(o)
	if err != nil {
		return nil, err
	}
	return n.serveBothPaths(l, fastpath.Options{Handler: fast, Checks: true}, h), nil
}

func (n *Node) serveEnvoy(l net.Listener) (stop func(context.Context) error, err error) {
	o, err := n.envoyOptions()
	if err != nil {
		return nil, err
	}
	if n.edge != nil {
		decides := func(q *ratelimit.Request) bool { return n.service.DecidesAtEdge(q) } // The service exists before the first call.
		o.Edge = &envoy.Edge{Edge: n.edge.API(), Decides: decides}
	}
	s, err := envoy.Serve(l, o)
	if err != nil {
		return nil, err
	}
	return s.Stop, nil
}

func (n *Node) envoyOptions() (envoy.Options, error) {
	gateway, err := api.NewGateway("envoy", n.gatewayOptions())
	p := n.options.Patience
	return envoy.Options{
		Gateway: gateway, Limiter: n.public(), Health: n.backend(), Registerer: n.registry,
		Atomic: n.options.Gateways.EnvoyAtomic, LegacyHeaders: n.options.LegacyHeaders,
		FirstTimeout: p.Header, CallTimeout: p.Body, IdleTimeout: p.Idle, HeaderBytes: p.HeaderBytes, MaxHeldBytes: n.options.MaxHeldBytes,
		OnFailure: n.group.Fail,
	}, err
}

func (n *Node) serveRedis(l net.Listener) (stop func(context.Context) error, err error) {
	o, err := n.redisOptions()
	if err != nil {
		return nil, err
	}
	if n.edge != nil {
		o.Edge = new(n.edge.API())
	}
	return resp.Serve(l, o).Stop, nil
}

func (n *Node) newRefusals() *resp.Refusals {
	kinds := n.registry.Counters("clawd_redis_refusals_total", "Commands and scripts of Redis clients that this node does not support, by kind.",
		"kind", resp.RefusalKinds()...)
	return resp.NewRefusals(n.log, func(kind string) { kinds.WithLabelValues(kind).Inc() })
}

func (n *Node) redisOptions() (resp.Options, error) {
	windows, err := resp.ParseWindowLengths(n.options.Gateways.RedisWindows)
	if err != nil {
		return resp.Options{}, err
	}
	gateway, err := api.NewGateway("redis", n.gatewayOptions())
	p := n.options.Patience
	return resp.Options{
		Gateway: gateway, Limiter: n.public(), Store: n.redisStore(), Logger: n.log, Version: n.options.Version,
		Refusals: n.refusals, WindowLengths: windows, AllowFlush: n.options.Gateways.RedisAllowFlush,
		FirstTimeout: p.Header, RestTimeout: p.Body, WriteTimeout: p.Answer,
		LargeBuffers: n.options.MaxHeldBytes / 4, LargeReplies: n.options.MaxHeldBytes,
		MaxConnections: n.gatewayBounds().Total, OnFailure: n.group.Fail,
	}, err
}
