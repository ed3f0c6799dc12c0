package node

import (
	"log/slog"
	"net"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/internal/cluster/telemetry"
	"github.com/openclaw/clawd/internal/net/connlimit"
)

// Bounds of the listeners that are not for clients. They are far above what a
// cluster and its operators need.
const (
	maxPeerConnections   = 1024
	maxAdminConnections  = 256
	maxGossipConnections = 256
)

// The listeners and bounds a connection can be refused at.
const (
	listenerHTTP, listenerPeer, listenerAdmin, listenerGossip = "http", "peer", "admin", "gossip"
	boundTotal, boundAddress                                  = "total", "address"
)

// refusedConnections is a vector with all its series at zero.
func refusedConnections(r *telemetry.Registry) *prometheus.CounterVec {
	v := prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "clawd_connections_refused_total", Help: "Rejected connections, by listener and limit.",
	}, []string{"listener", "bound"})
	r.MustRegister(v)
	for _, listener := range []string{listenerHTTP, listenerPeer, listenerAdmin, listenerGossip} {
		v.WithLabelValues(listener, boundTotal)
		v.WithLabelValues(listener, boundAddress)
	}
	return v
}

// connectionLimits bound the connections of listeners. All listeners share the file descriptors of the
// process: without limits, clients could keep the store from opening its files.
type connectionLimits struct {
	refused *prometheus.CounterVec
	now     func() time.Time
	log     *slog.Logger
}

func (c connectionLimits) limitSockets(s *sockets, o *Options) {
	total, perAddress := o.MaxConnections, o.MaxConnectionsPerAddress
	if perAddress == 0 {
		perAddress = max(total/2, 1)
	}
	if most, known := descriptors(); known && total > most/2 {
		total = max(most/2, 1)
		c.log.Warn("max-connections is lowered to half of the file descriptor limit",
			"max_connections", total, "open_files", most)
	}
	refusal := api.RefusedConnection()
	if o.TLS.Used() {
		refusal = nil
	}
	s.http = c.limit(s.http, listenerHTTP, connlimit.Bounds{Total: total, PerAddress: min(perAddress, total)}, refusal)
	if s.admin != nil {
		s.admin = c.limit(s.admin, listenerAdmin, connlimit.Bounds{Total: min(maxAdminConnections, total)}, nil)
	}
	if s.peer != nil {
		s.peer = c.limit(s.peer, listenerPeer, connlimit.Bounds{Total: min(maxPeerConnections, total)}, nil)
		s.gossip.Listener = c.limit(s.gossip.Listener, listenerGossip, connlimit.Bounds{Total: min(maxGossipConnections, total)}, nil)
	}
}

// rejectionInterval is the minimum time between two log lines about rejected connections.
const rejectionInterval = time.Minute

func (c connectionLimits) limit(l net.Listener, listener string, b connlimit.Bounds, refusal []byte) net.Listener {
	total, address := c.refused.WithLabelValues(listener, boundTotal), c.refused.WithLabelValues(listener, boundAddress)
	var lastLine atomic.Int64 // ns of the node's time, 0 = never
	began := c.now()
	return connlimit.New(l, connlimit.Options{Bounds: b, Refusal: refusal, Refused: func(from net.Addr, perAddress bool) {
		count := total
		bound := b.Total
		flag := "max-connections"
		if perAddress {
			count = address
			bound = b.PerAddress
			flag = "max-connections-per-address"
		}
		count.Inc()
		now, last := int64(c.now().Sub(began))+1, lastLine.Load()
		if last != 0 && now-last < int64(rejectionInterval) || !lastLine.CompareAndSwap(last, now) {
			return
		}
		c.log.Warn("rejected a connection; clawd_connections_refused_total counts them", slog.String("listener", listener),
			slog.String("bound", flag), slog.Int("open", bound), slog.String("from", from.String()))
	}})
}
