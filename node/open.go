package node

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"

	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/internal/cluster/datadir"
	"github.com/openclaw/clawd/internal/cluster/discovery"
	"github.com/openclaw/clawd/internal/cluster/health"
	"github.com/openclaw/clawd/internal/cluster/membership"
	"github.com/openclaw/clawd/internal/cluster/peering"
	"github.com/openclaw/clawd/internal/cluster/telemetry"
	"github.com/openclaw/clawd/internal/net/fastpath"
	"github.com/openclaw/clawd/internal/net/listener"
	"github.com/openclaw/clawd/internal/net/readloop"
	"github.com/openclaw/clawd/internal/platform/task"
	"github.com/openclaw/clawd/internal/service/auditlog"
	"github.com/openclaw/clawd/storage"
)

// open starts the parts in the order in which they need each other. The cleanups stop them in
// reverse order: public listeners, loops, last flush and push, gossip, peer listener, sockets,
// store.
//
// The store comes first, so that a second process with the same data directory reports that,
// and not a port in use.
func (n *Node) open(ctx context.Context) error {
	if err := n.registry.RegisterRuntime(); err != nil {
		return err
	}
	var err error
	if n.model, err = loadModel(n.options.RefillModel); err != nil {
		return err
	}
	n.loadOwnerSecret()
	if err := n.loadCredentials(); err != nil {
		return err
	}
	if err := n.checkReleasesOfMembers(ctx); err != nil {
		return err
	}
	if err := n.openStore(); err != nil {
		return err
	}
	if err := n.openAuditor(); err != nil {
		return err
	}
	n.openTraffic()
	n.noteStandalone()
	sockets, err := n.listen(ctx)
	if err != nil {
		return err
	}
	n.makeGroup(ctx)
	if err := n.servePeers(sockets); err != nil {
		return err
	}
	if err := n.openGossip(sockets); err != nil {
		return err
	}
	n.keeper = newKeeper(n)
	if !n.options.Solitary {
		n.cleanups.add("history", func(context.Context) error { n.keeper.NoteHistory(); return nil })
	}
	n.cleanups.add("last flush", n.lastFlush)
	n.cleanups.add("loops", n.stopLoops)
	if err := n.servePublic(sockets); err != nil {
		return err
	}
	if n.gateways, err = n.openGateways(ctx, n.options.Gateways); err != nil {
		return err
	}
	return n.begin(ctx)
}

func (n *Node) openStore() error {
	if err := os.MkdirAll(n.options.DataDir, 0o750); err != nil {
		return fmt.Errorf("the data directory cannot be used: %w", err)
	}
	n.disk = n.newDisk()
	n.cleanups.add("store", n.closeStore)
	hooks := n.storeHooks()
	hooks.Quiet = n.options.Solitary
	n.replaced = ownerOfReplacedStore(n.options.DataDir)
	store, rebuilt, err := openStore(n.options, n.credentials.Certified, hooks)
	n.store, n.rebuilt = store, n.rebuilt || rebuilt
	if err != nil {
		return err
	}
	n.disk.Watch(n.store)
	n.forgetFailure()
	n.time.Resume()
	if err := errors.Join(os.RemoveAll(datadir.Loading(n.options.DataDir)), n.backups.Open(), n.adoptRestored(n.credentials.Certified)); err != nil {
		return err
	}
	if n.id, err = identify(n.store, n.options, n.credentials.Certified, n.options.Now()); err != nil {
		return err
	}
	if err := n.clusterID.Load(n.id.fresh || n.restore.IsRestored()); err != nil {
		return err
	}
	if n.client.Auth != nil {
		n.client.Auth.Self = n.id.node // it signs in this name
		n.client.Auth.Metrics = n.metrics.Metrics
	}
	unfinished, err := storage.ImportUnfinished(n.store)
	if err == nil && unfinished {
		err = n.resetStore()
	}
	return err
}

func (n *Node) openAuditor() error {
	file, err := auditlog.Open(filepath.Join(n.options.DataDir, "audit"), auditlog.Options{})
	if err != nil {
		return err
	}
	n.auditor = auditlog.NewRecorder(file, n.log, n.telemetry.AuditLogLost.Inc, func() int64 { return n.now().Mono })
	n.cleanups.add("audit log", func(context.Context) error { return file.Close() })
	n.openEpisodes()
	return nil
}

func (n *Node) storeHooks() storage.Options {
	return storage.Options{
		Logger: n.log, CacheBytes: n.options.CacheBytes, OnDiskFull: n.disk.OnFull,
		OnFatal: func(err error) {
			select {
			case n.fatal <- err:
			default: // a second failure says nothing new
			}
		},
	}
}

// forgetFailure drops the error of a store that was replaced.
func (n *Node) forgetFailure() {
	select {
	case <-n.fatal:
	default:
	}
}

// makeGroup creates the task group. Its tasks outlive the context of Open: when that ends, the
// drain begins, which still needs them.
func (n *Node) makeGroup(ctx context.Context) {
	n.group = task.NewGroup(context.WithoutCancel(ctx))
	context.AfterFunc(n.group.Context(), n.finish)
	n.group.Go("store", func(ctx context.Context) error {
		select {
		case err := <-n.fatal:
			return err
		case <-ctx.Done():
			return nil
		}
	})
	n.cleanups.add("tasks", func(context.Context) error { _ = n.group.Stop(); return nil })
}

func (n *Node) servePeers(s *sockets) error {
	h, err := api.NewPeer(api.Options{
		Peer: peerBackend{peering.Backend{Exchange: n.exchange}, n}, Logger: n.log, Registerer: n.registry, Now: n.options.Now,
		PieceTimeout: n.options.Patience.Answer, MaxHeldBytes: n.options.MaxHeldBytes,
	})
	if err != nil {
		return err
	}
	streams := &peering.Streams{Backend: peering.Backend{Exchange: n.exchange}}
	h = n.clusterID.RejectOthers(n.newPeerGate().RefuseForgotten(n.exchange.RefuseOutdated(streams.Accept(h))))
	s.peer = readloop.DirectListener{Listener: s.peer}
	if n.credentials.Peer != nil {
		s.peer, h = n.credentials.Peer.Wrap(s.peer, DefaultHeaderTimeout), peering.RequireCertificate(h)
	} else {
		h = n.client.Auth.Require(peering.ConfirmAddress(h, n.advertise.peer, n.bound.peer))
	}
	h = n.acceptEdges(h)
	srv := listener.Serve(s.peer, h, listener.Options{
		Patience: Patience{Answer: n.options.Patience.Answer}.WithDefaults(), MaxRequests: maxPeerConnections,
		Log: n.log, OnFailure: n.group.Fail, ConnContext: peering.WithConn,
	})
	n.cleanups.add("peer streams", func(context.Context) error { streams.Close(); return nil })
	n.cleanups.add("peer listener", srv.Stop)
	n.cleanups.add("peer client", func(context.Context) error { n.client.Close(); return nil })
	return nil
}

func (n *Node) openGossip(s *sockets) error {
	sources, err := discovery.Parse(n.options.Join, discovery.Environment{Now: n.clock.Date})
	if err != nil {
		return err // Validate said it before
	}
	n.membership, err = membership.Open(membership.Config{
		Name: n.id.name, Cluster: n.options.Cluster, Dir: n.options.DataDir,
		Key: n.options.GossipKey, Transport: s.gossip, Solitary: n.options.Solitary,
		ProbeInterval: n.options.tuning.probeInterval, ForgetAfter: n.options.tuning.forgetAfter, Log: n.log, ClusterID: &n.clusterID.ClusterID,
		Tags: membership.Tags{
			Cluster: membership.ClusterHash(n.options.Cluster), ClusterID: n.clusterID.Get(), Node: n.id.node, Run: n.id.run,
			Phase: health.Joining.String(), HTTP: n.advertise.http, Peer: n.advertise.peer,
			Version: n.options.Version, Defaults: peering.DefaultsHash(n.options.DefaultPolicy), Revision: n.options.tuning.revision,
		},
	})
	if err != nil {
		return err
	}
	n.cleanups.add("gossip", n.leaveGossip)
	n.group.Go("gossip", func(ctx context.Context) error {
		select {
		case <-n.membership.Stopped():
			return errGossipEnded
		case <-ctx.Done():
			return nil
		}
	})
	n.search = &membership.Search{
		Sources: sources, Members: n.membership, Network: n.options.Network, Self: s.gossip.Advertise.String(),
		Every: n.options.tuning.joinInterval, Now: n.options.Now, Log: n.log, Attempted: make(chan struct{}), OnFailure: n.health.WaitFor,
	}
	n.exchange.Membership, n.duplicates = n.membership, n.newDuplicates()
	n.group.Go("join", n.search.Run)
	n.group.Go("clock", n.time.Run)
	return nil
}

var errGossipEnded = errors.New("gossip stopped unexpectedly")

func (n *Node) servePublic(s *sockets) error {
	o := api.Options{
		Public: n.backend(), Loaded: n.up, Logger: n.log, Registerer: n.registry, Now: n.options.Now,
		ClockCorrection: n.clock.Correction,
		Gate:            n.guard, Audit: n.auditor.Record, OpenMetrics: n.options.OpenMetrics, LegacyHeaders: n.options.LegacyHeaders,
		Stopping:        n.health.Draining(),
		Sidecar:         n.options.describeSidecar(),
		Metrics:         promhttp.HandlerFor(telemetry.OpenMetrics(n.options.Registry), promhttp.HandlerOpts{EnableOpenMetrics: true}),
		TenantMetrics:   n.tenantMetrics,
		SeparateMetrics: s.admin != nil,
		PieceTimeout:    n.options.Patience.Answer,
		MaxWatchers:     n.options.MaxWatchers,
		MaxHeldBytes:    n.options.MaxHeldBytes,
		Upgraded:        new(sync.WaitGroup),
	}
	if n.options.AccessLog > 0 {
		o.Access = api.NewAccessLog(n.log, n.options.AccessLog)
	}
	if spans := telemetry.NewSpanExporter(n.options.OTLPEndpoint, n.Name(), n.options.Version, n.registry, n.log); spans != nil {
		o.Spans = spans
		n.group.Go("traces", func(ctx context.Context) error {
			<-ctx.Done()
			return spans.Close()
		})
	}
	if n.options.TLS.Used() {
		if err := n.encrypt(s, o); err != nil {
			return err
		}
	}
	n.credentials.Export(n.registry)
	if n.credentials.AreUsed() {
		n.group.Go("files", n.credentials.Watch)
	}
	h, err := n.publicHandler(o)
	if err != nil {
		return err
	}
	if n.latency, err = api.NewLatency(n.registry); err != nil {
		return err
	}
	n.handler = h
	if !n.options.NoConsole {
		h = withConsole(h)
	}
	if s.admin != nil {
		operations, err := api.NewOperations(o)
		if err != nil {
			return err
		}
		srv := listener.Serve(s.admin, withProfiling(operations, n.guard, n.clock.Date), listener.Options{
			Patience: n.options.Patience, MaxRequests: maxAdminConnections, Encrypted: n.credentials.Public != nil, Log: n.log, OnFailure: n.group.Fail,
		})
		n.cleanups.add("admin listener", srv.Stop)
	}
	handler, err := n.fastHandler(o)
	if err != nil {
		return err
	}
	stop := n.serveBothPaths(s.http, fastpath.Options{Handler: handler, BodyLimit: api.FastBodyLimit}, h)
	n.cleanups.add("http listener", func(ctx context.Context) error {
		return errors.Join(stop(ctx), task.Await(ctx, o.Upgraded))
	})
	return nil
}
