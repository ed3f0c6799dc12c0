package standalone

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/internal/net/connlimit"
	"github.com/openclaw/clawd/internal/net/listener"
	"github.com/openclaw/clawd/internal/net/network"
	"github.com/openclaw/clawd/internal/platform/task"
	"github.com/openclaw/clawd/sidecar"
)

const (
	// maxCalls and maxAdminCalls bound the connections, and the requests in progress, of the two listeners.
	maxCalls, maxAdminCalls = 10_000, 64
	// reloadInterval is how often the sidecar looks at its TLS files.
	reloadInterval = 30 * time.Second
)

// Sidecar is a running proxy.
type Sidecar struct {
	opts     Options // with the addresses that are really used
	registry *prometheus.Registry
	group    *task.Group
	limiter  *limiter
	certs    *listener.Certificates // nil without TLS
	proxy    *sidecar.Server
	admin    *listener.Server // nil without AdminAddr

	closeOnce sync.Once
	closeErr  error
}

// Open starts a sidecar. It needs no node for that.
func Open(ctx context.Context, o Options) (*Sidecar, error) {
	if err := o.Validate(); err != nil {
		return nil, err
	}
	o.OnUnavailable, o.HoldTimeout = cmp.Or(o.OnUnavailable, Local), cmp.Or(o.HoldTimeout, DefaultHoldTimeout)
	o.Logger, o.Patience = cmp.Or(o.Logger, slog.New(slog.DiscardHandler)), o.Patience.WithDefaults()
	s := &Sidecar{opts: o, registry: prometheus.NewRegistry(), group: task.NewGroup(context.WithoutCancel(ctx))}
	s.registry.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	s.limiter = newLimiter(&o, s.registry, s.group)
	err := s.serveProxy(ctx)
	if err == nil && o.AdminAddr != "" {
		err = s.serveAdmin(ctx) // last, so that /livez answers only when programs can call
	}
	if err != nil {
		return nil, errors.Join(err, s.Close(ctx))
	}
	return s, nil
}

func (s *Sidecar) serveProxy(ctx context.Context) (err error) {
	o := &s.opts
	if o.TLS.Used() {
		if s.certs, err = listener.LoadCertificates(o.TLS, listener.PublicConfig); err != nil {
			return err
		}
		s.group.Go("reload", func(ctx context.Context) error { return task.Every(ctx, reloadInterval, s.Reload) })
	}
	l, hosts, err := s.listen(ctx, "sidecar", &o.Addr, maxCalls)
	if err != nil {
		return err
	}
	serving := s.serving(maxCalls)
	if s.certs != nil {
		l, serving.Encrypted = s.certs.Wrap(l, o.Patience.Header), true
	}
	// The rules are those of a node without API keys.
	guard := access.NewGuard(access.Options{OpenToAll: o.Insecure || o.TLS.ClientCA != ""})
	guard.ServeAt(hosts)
	guard.Load(func() {})
	var limiter sidecar.Limiter = s.limiter
	if o.Wrap != nil {
		limiter = filteringLimiter{o.Wrap(limiter), s.limiter}
	}
	s.proxy, err = sidecar.Serve(l, sidecar.Options{
		Settings: o.Settings, Limiter: limiter, Listener: serving, API: api.Options{Gate: guard, Logger: o.Logger, Registerer: s.registry},
		Batches: s.limiter, Turns: s.limiter, Front: o.Front, Transport: o.Transport,
	})
	if err != nil {
		return errors.Join(err, l.Close())
	}
	return nil
}

func (s *Sidecar) serveAdmin(ctx context.Context) error {
	l, hosts, err := s.listen(ctx, "admin", &s.opts.AdminAddr, maxAdminCalls)
	if err != nil {
		return err
	}
	routes := http.NewServeMux()
	routes.Handle("GET /metrics", promhttp.HandlerFor(s.registry, promhttp.HandlerOpts{}))
	routes.HandleFunc("GET /livez", func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, "ok\n") // the prober may be gone
	})
	s.admin = listener.Serve(l, api.OnlyHosts(hosts, routes), s.serving(maxAdminCalls))
	return nil
}

// listen opens a listener with a bound on its connections, and stores its address in addr. It also returns the hosts
// that requests may be addressed to.
func (s *Sidecar) listen(ctx context.Context, name string, addr *string, most int) (net.Listener, *api.Hosts, error) {
	l, err := network.Listen(ctx, cmp.Or[network.Network](s.opts.Network, network.System{}), name, *addr)
	if err != nil {
		return nil, nil, err
	}
	hosts := api.NewHosts(!l.Addr().(*net.TCPAddr).IP.IsLoopback(), append([]string{*addr}, s.opts.AllowedHosts...)...)
	*addr = l.Addr().String()
	refused := prometheus.NewCounter(prometheus.CounterOpts{
		Name: "clawd_connections_refused_total", Help: "Rejected connections, by listener and limit.",
		ConstLabels: prometheus.Labels{"listener": name, "bound": "total"},
	})
	s.registry.MustRegister(refused)
	return connlimit.New(l, connlimit.Options{
		Bounds: connlimit.Bounds{Total: most}, Refused: func(net.Addr, bool) { refused.Inc() },
	}), hosts, nil
}

func (s *Sidecar) serving(most int) listener.Options {
	return listener.Options{Patience: s.opts.Patience, MaxRequests: most, Log: s.opts.Logger, OnFailure: s.group.Fail}
}

// Addr is where programs call the sidecar.
func (s *Sidecar) Addr() string { return s.opts.Addr }

// AdminAddr is the address of the metrics, empty without one.
func (s *Sidecar) AdminAddr() string { return s.opts.AdminAddr }

// Done is closed when a listener has failed, and by Close, which returns the cause.
func (s *Sidecar) Done() <-chan struct{} { return s.group.Context().Done() }

// Reload reads the TLS files if they have changed. It logs an error, after which the old ones stay in use.
func (s *Sidecar) Reload() {
	if s.certs == nil {
		return
	}
	if _, err := s.certs.Reload(); err != nil {
		s.opts.Logger.Error("cannot reload a file; the previous content stays in use", "error", err)
	}
}

// Close lets open calls end (see sidecar.Server.Stop), and reports their usage until ctx ends.
func (s *Sidecar) Close(ctx context.Context) error {
	s.closeOnce.Do(func() {
		var errs []error
		if s.proxy != nil {
			errs = append(errs, s.proxy.Stop(ctx))
		}
		errs = append(errs, s.limiter.reporter.drain(ctx))
		s.limiter.leases.Close()
		if s.admin != nil {
			errs = append(errs, s.admin.Stop(ctx))
		}
		s.closeErr = errors.Join(append(errs, s.group.Stop())...)
	})
	return s.closeErr
}

// Unrecorded returns why the nodes lack the usage of a call that has ended, or nil if the sidecar has dropped none.
func (s *Sidecar) Unrecorded() error {
	if cause := s.limiter.reporter.lastLoss.Load(); cause != nil {
		return fmt.Errorf("the usage of a call is not recorded: %w", *cause)
	}
	return nil
}
