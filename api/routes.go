package api

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/gorilla/mux"

	"github.com/openclaw/clawd/internal/access"
)

// route is one operation of the API. A test compares the templates and methods with openapi.yaml.
type route struct {
	method   string
	template string
	grant    grant
	served   service
	handle   handler
}

// service says where and when a route is served.
type service uint8

// What an edge node does with a route.
const (
	forwarded     service = iota // It passes the request on to a full node.
	synced                       // It also exchanges its changes with that node before the request, and again after a write.
	decidedAtEdge                // It decides the call if it can, and forwards it otherwise.
	membersOnly                  // It refuses the request, which concerns the membership or the data of the node that is called.
	fullNodesOnly                // It refuses the request, because it cannot forward the protocol.
	local                        // It answers for itself.
)

// whileLoading marks a route that needs no replica. All other routes answer 503 until the node has loaded its state.
const whileLoading service = 1 << 7

// everywhere is for the routes that each node answers for itself from its start.
const everywhere = local | whileLoading

// handler answers a request. An error that it returns before writing anything becomes a problem.
type handler func(w http.ResponseWriter, r *http.Request) error

// NewPublic returns the handler of the public listener: the API, health checks, and metrics unless SeparateMetrics is set.
func NewPublic(o Options) (http.Handler, error) {
	if o.Public == nil {
		return nil, errors.New("api: Options.Public is missing")
	}
	o = o.withDefaults()
	routes, err := publicRoutes(o)
	if err != nil {
		return nil, err
	}
	return newServer(o, routes)
}

// publicRoutes returns the table of the public listener, which full nodes and edge nodes share.
func publicRoutes(o Options) ([]route, error) {
	b := o.Public
	w := newWatch(b, o)
	streams, err := newHoldStreams(o)
	if err != nil {
		return nil, err
	}
	shared, err := newSharedHolds(o)
	if err != nil {
		return nil, err
	}
	effects := newEffectReporter(b, o.Now)
	// The most frequent calls come first, since the router tries the routes in this order.
	routes := slices.Concat(limitRoutes(b, o), shared.routes(), prices{b, effects}.routes(), agents{b, effects}.routes(b),
		stops{b}.routes(), corrections{b, effects}.routes(), messageBatches{b}.routes(), closings{b}.routes(), policies{b, effects}.routes(),
		teams{b, b, o.Sidecar}.routes(b), pools{b}.routes(), keys{b}.routes(w, b), cluster{b}.routes(),
		apiKeys{b}.routes(b), tenants{b}.routes(), auditLog{b}.routes(), newPulse(b, o).routes(), streams.routes(),
		assignments{b}.routes(), enforcement{b}.routes(), trafficHistory{b}.routes(), undoing{b}.routes())
	routes = append(routes, []route{
		{http.MethodGet, "/v1/whoami", needs(access.Known).scoped(noTenantData).atGateway(), forwarded | whileLoading, o.serveIdentity},
		{http.MethodGet, "/openapi.yaml", needs(access.Open).atGateway(), everywhere, serveContract},
	}...)
	routes = append(routes, probes(b)...)
	if !o.SeparateMetrics {
		routes = append(routes, o.metricsRoutes()...)
	}
	return routes, nil
}

// limitRoutes are the routes of consume calls, holds, usage and feedback.
func limitRoutes(b PublicBackend, o Options) []route {
	c := &consumer{decider: b, legacy: o.LegacyHeaders}
	calls := []route{
		{http.MethodPost, consumeTemplate, needs(access.Consume).scoped(agentInPath), decidedAtEdge, once(b, maxConsumeBody, c.serve)},
		{http.MethodPost, batchTemplate, needs(access.Consume).scoped(byHandler), decidedAtEdge, once(b, maxBatchBody, c.serveBatch)},
	}
	reports := feedback{b, o.Stopping, o.date, access.NewShares(maxFeedbackStreams)}
	return slices.Concat(calls, holds{b, o.LegacyHeaders}.routes(b), usage{b, o.date, b}.routes(b), reports.routes())
}

// NewOperations returns the handler of a listener for health checks and metrics only.
func NewOperations(o Options) (http.Handler, error) {
	if o.Public == nil {
		return nil, errors.New("api: Options.Public is missing")
	}
	o = o.withDefaults()
	return newServer(o, append(probes(o.Public), o.metricsRoutes()...))
}

// probes are on every listener, because a load balancer checks the address to which it sends traffic.
func probes(b Health) []route {
	h := health{b}
	return []route{
		{http.MethodGet, "/livez", needs(access.Open), everywhere, h.live},
		{http.MethodGet, "/readyz", needs(access.Open).atGateway(), everywhere, h.ready},
	}
}

func (o Options) metricsRoutes() []route {
	if o.Metrics == nil {
		return nil
	}
	return []route{{http.MethodGet, "/metrics", needs(o.scraping()), everywhere, o.scrape}}
}

// scraping returns the right that /metrics requires.
func (o Options) scraping() access.Right {
	if o.OpenMetrics {
		return access.Open
	}
	return access.Scrape
}

// scrape answers GET /metrics with the metrics of the node, or of the caller's tenant.
func (o Options) scrape(w http.ResponseWriter, r *http.Request) error {
	c := callerOf(w)
	if c == nil || c.Role.ClusterWide() || c.Tenant.Name() == DefaultTenant {
		o.Metrics.ServeHTTP(w, r)
		return nil
	}
	if o.TenantMetrics == nil {
		return fmt.Errorf("%w: the node's metrics are those of all tenants", ErrForbidden)
	}
	o.TenantMetrics(c.Tenant).ServeHTTP(w, r)
	return nil
}

// NewPeer returns the handler of the peer listener. The listener authenticates the peers, and reports the result by WithPeer.
func NewPeer(o Options) (http.Handler, error) {
	if o.Peer == nil {
		return nil, errors.New("api: Options.Peer is missing")
	}
	o = o.withDefaults()
	o.Gate = nil // peers have no API keys
	p := peer{PeerBackend: o.Peer, piece: o.PieceTimeout}
	table := []route{
		{http.MethodPost, "/v1/merge", needs(access.Open), everywhere, p.merge},
		{http.MethodPost, "/v1/pull", needs(access.Open), everywhere, p.pull},
		{http.MethodGet, "/v1/digest", needs(access.Open), everywhere, p.digest},
		{http.MethodGet, "/v1/snapshot", needs(access.Open), everywhere, p.snapshot},
		{http.MethodGet, "/v1/pulse", needs(access.Open), everywhere, p.pulse},
		p.post("/v1/history", p.History),
		p.post("/v1/priority", p.Priority),
		p.post("/v1/compare", p.Compare),
		p.post("/v1/audit-log", p.AuditLog),
		p.post("/v1/refusals", p.Refusals),
		p.post("/v1/traffic", p.PeerTraffic),
		questionRoute("/v1/rights", p.Rights),
		questionRoute("/v1/decide", p.Decide),
		questionRoute("/v1/queue", p.Queue),
	}
	return newServer(o, table)
}

// server routes requests and adds the middleware.
type server struct {
	Options
	metrics *metrics
	router  *mux.Router
	gateway *mux.Router  // matches the routes that the address of a gateway serves
	routes  []*mux.Route // in the order of the table

	memory  *memoryBudget
	waiting atomic.Int64 // rejections that are being delayed
	methods []string     // of each
}

func newServer(o Options, table []route) (http.Handler, error) {
	m, err := newMetrics(o.Registerer)
	if err != nil {
		return nil, err
	}
	// The router matches the encoded path, so that a name can contain %2F, and does not clean or redirect it.
	s := &server{Options: o, metrics: m, memory: newMemoryBudget(o.MaxHeldBytes), router: mux.NewRouter().UseEncodedPath().SkipClean(true)}
	for _, rt := range table {
		s.routes = append(s.routes, s.router.Handle(pattern(rt.template), s.wrap(rt)).Methods(rt.method))
		s.methods = append(s.methods, rt.method)
	}
	s.gateway = gatewayRoutes(table)
	anyCaller := needs(access.Known).scoped(noTenantData)
	s.router.NotFoundHandler = s.wrap(route{template: unmatched, grant: anyCaller, served: everywhere, handle: notFound})
	s.router.MethodNotAllowedHandler = s.wrap(route{template: unmatched, grant: anyCaller, served: everywhere, handle: s.methodNotAllowed})
	return s, nil
}

// pattern returns the pattern of a template for the router. It matches empty parameters, so that an empty name gets another
// error than an unknown route. Only a key of the store may contain slashes.
func pattern(template string) string {
	return strings.NewReplacer("{key}", "{key:.*}", "}", ":[^/]*}").Replace(template)
}

// ServeHTTP implements http.Handler. It answers HEAD like GET; net/http omits the body.
func (s *server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Method == http.MethodHead {
		get := *r
		get.Method = http.MethodGet
		w, r = headWriter{w}, &get
	}
	s.router.ServeHTTP(w, r)
}

// headWriter marks the response to a HEAD for streams, whose GET never ends.
type headWriter struct{ http.ResponseWriter }

// Unwrap is for http.ResponseController.
func (h headWriter) Unwrap() http.ResponseWriter { return h.ResponseWriter }

func notFound(_ http.ResponseWriter, r *http.Request) error {
	if r.URL.Path == "/v1/merge" {
		return fmt.Errorf("%w: merge is served on the peer port (--peer-addr, by default 8081), and needs the certificate of a node "+
			"or the peer secret; see docs/guide/merge.md", ErrNotFound)
	}
	return fmt.Errorf("%w: there is no such route; /openapi.yaml lists them", ErrNotFound)
}

// methodNotAllowed responds with the methods that the path has.
func (s *server) methodNotAllowed(w http.ResponseWriter, r *http.Request) error {
	var allowed []string
	for i, rt := range s.routes {
		try := *r
		try.Method = s.methods[i]
		if rt.Match(&try, &mux.RouteMatch{}) && !slices.Contains(allowed, try.Method) {
			allowed = append(allowed, try.Method)
			if try.Method == http.MethodGet {
				allowed = append(allowed, http.MethodHead)
			}
		}
	}
	slices.Sort(allowed)
	w.Header().Set("Allow", strings.Join(allowed, ", "))
	return fmt.Errorf("%w: the path has %s", errMethod, strings.Join(allowed, ", "))
}
