package api

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httputil"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/net/fastpath"
)

// The header fields that an edge node adds to a request which it forwards. The full node trusts them, because it has authenticated the
// edge node.
const (
	fieldEdgeName     = "X-Clawd-Edge-Name"
	fieldEdgeClient   = "X-Clawd-Edge-Client"   // the address of the client
	fieldEdgeListener = "X-Clawd-Edge-Listener" // the listener that it called
)

// The listeners whose requests an edge node forwards.
const (
	ListenerAPI   = "api"
	ListenerCheck = "check"
	ListenerEnvoy = "envoy"
	ListenerRedis = "redis"
)

// Edge makes the handlers of an edge node. They try consume calls on the backend, and forward them to a full node if that returns
// ErrUnavailable. They forward nearly all other requests.
type Edge struct {
	Name string
	// Transport sends a request to a full node. An error of kind ErrUnavailable states that the request was not sent.
	Transport http.RoundTripper
	// Sync returns when the edge node has exchanged all changes with that full node, or soon if it cannot.
	Sync func(context.Context)
}

// NewPublic is the function NewPublic for an edge node.
func (e Edge) NewPublic(o Options) (http.Handler, error) {
	o = o.withDefaults()
	// An edge node exports no metrics about the routes that it forwards.
	unexported := o
	unexported.Registerer = prometheus.NewRegistry()
	table, err := publicRoutes(unexported)
	if err != nil {
		return nil, err
	}
	return e.serve(o, table)
}

// serve returns the handler that treats each route as its row says.
func (e Edge) serve(o Options, table []route) (http.Handler, error) {
	h, err := newServer(o, nil)
	if err != nil {
		return nil, err
	}
	s := h.(*server)
	s.gateway = gatewayRoutes(table)
	plain := e.forwarder(o, ListenerAPI, false)
	withSync := e.forwarder(o, ListenerAPI, true)
	for _, rt := range table {
		var h http.Handler
		switch rt.served &^ whileLoading {
		case local:
			h = s.wrap(rt)
		case decidedAtEdge:
			rt.handle = plain.unless(maxDecidedBody(rt.template), rt.handle)
			h = s.wrap(rt)
		case synced:
			h = withSync
		case membersOnly:
			h = plain.refusing(errNoMember)
		case fullNodesOnly:
			h = plain.refusing(errNoHoldStream)
		default:
			h = plain
		}
		s.router.Handle(pattern(rt.template), h).Methods(rt.method)
	}
	// A full node of a later version may know the route.
	s.router.NotFoundHandler = plain
	s.router.MethodNotAllowedHandler = plain
	return s, nil
}

var (
	errNoHoldStream = fmt.Errorf("%w: an edge node has no hold stream: send a request for each hold, or call a full node", ErrNotFound)
	errNoMember     = fmt.Errorf("%w: an edge node is no member and has no data: call a full node, or stop this one with SIGTERM", ErrConflict)
)

// maxDecidedBody returns how much of a body an edge node keeps, so that it can still forward the call.
func maxDecidedBody(template string) int64 {
	if template == consumeTemplate {
		return maxConsumeBody
	}
	return maxBatchBody
}

// NewFastPath is the function NewFastPath for an edge node. It leaves all but consume calls to the general path, which forwards them.
func (Edge) NewFastPath(o Options) (fastpath.Handler, error) {
	f, err := NewFastPath(o)
	return consumeOnly{f}, err
}

type consumeOnly struct{ next *FastPath }

// Answer implements fastpath.Handler.
func (c consumeOnly) Answer(ctx context.Context, req *fastpath.Request, out []byte) ([]byte, bool) {
	if bytes.HasPrefix(req.Path, []byte(fastpath.KeyPath)) || !bytes.HasSuffix(req.Path, []byte("/consume")) {
		return out, false
	}
	return c.next.Answer(ctx, req, out)
}

// NewCheck is the function NewCheck for an edge node.
func (e Edge) NewCheck(o Options) (http.Handler, error) {
	f := e.forwarder(o.withDefaults(), ListenerCheck, false)
	return newCheck(o, func(local handler) handler {
		return func(w http.ResponseWriter, r *http.Request) error {
			if err := local(w, r); !errors.Is(err, ErrUnavailable) {
				return err
			}
			r.Body, r.ContentLength = http.NoBody, 0
			f.forward(w, r)
			return nil
		}
	})
}

// Mark adds the fields by which a full node recognises a forwarded request.
func (e Edge) Mark(h http.Header, listener, client string) {
	h[fieldEdgeName], h[fieldEdgeListener], h[fieldEdgeClient] = []string{e.Name}, []string{listener}, []string{client}
}

// forwarder passes requests on to a full node.
type forwarder struct {
	Edge
	opts  Options
	syncs bool // for routes that read or change what the decisions of an edge node depend on
	proxy *httputil.ReverseProxy
}

func (e Edge) forwarder(o Options, listener string, syncs bool) *forwarder {
	return &forwarder{e, o, syncs, &httputil.ReverseProxy{
		Transport: e.Transport, ErrorLog: slog.NewLogLogger(o.Logger.Handler(), slog.LevelDebug), ErrorHandler: failForward,
		Rewrite: func(p *httputil.ProxyRequest) {
			p.Out.URL.RawQuery = p.In.URL.RawQuery
			for _, field := range forwardingFields { // they show that a caller is not on this machine
				p.Out.Header[field] = p.In.Header[field]
			}
			e.Mark(p.Out.Header, listener, p.In.RemoteAddr)
		},
		ModifyResponse: func(r *http.Response) error {
			if syncs && r.Request.Method != http.MethodGet {
				e.Sync(r.Request.Context()) // the next decision here follows the change
			}
			return nil
		},
	}}
}

func failForward(w http.ResponseWriter, _ *http.Request, err error) {
	if errors.Is(err, ErrUnavailable) {
		w.Header().Set("Retry-After", "1")
		Refuse(w, err)
		return
	}
	p := blank(http.StatusBadGateway)
	p.Detail = "the full node behind this edge node has not answered, and may have executed the request: repeat it only if that is harmless"
	writeProblem(w, p)
}

// unless forwards a call with an idempotency key, and one that the local handler cannot decide.
func (f *forwarder) unless(maxBody int64, local handler) handler {
	return func(w http.ResponseWriter, r *http.Request) error {
		var body bytes.Buffer
		if err := readBody(w, r, maxBody, &body); err != nil {
			return err
		}
		rewind := func() { r.Body, r.ContentLength = io.NopCloser(bytes.NewReader(body.Bytes())), int64(body.Len()) }
		if _, given, err := idempotencyKey(r.Header); !given && err == nil {
			rewind()
			if err := local(w, r); !errors.Is(err, ErrUnavailable) {
				return err
			}
		}
		rewind()
		endTurn(w)
		f.forward(w, r)
		return nil
	}
}

// ServeHTTP forwards a request, whose rights the full node checks.
func (f *forwarder) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	switch {
	case r.Header.Get("Upgrade") == "websocket":
		f.refusing(errNoHoldStream)(w, r)
		return
	case !strings.HasPrefix(r.URL.Path, "/v1/"):
		f.refusing(notFound(w, r))(w, r)
		return
	}
	if err := f.authenticate(r); err != nil {
		refuseExplained(w, err)
		return
	}
	if head, ok := w.(headWriter); ok { // The server has made a GET of the request.
		w = head.ResponseWriter
		r.Method = http.MethodHead
	}
	if f.syncs {
		f.Sync(r.Context()) // the full node sees what this one has admitted
	}
	f.forward(w, r)
}

// refusing returns the handler that answers all authenticated callers with an error.
func (f *forwarder) refusing(cause error) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) { refuseExplained(w, cmp.Or(f.authenticate(r), cause)) }
}

// authenticate checks the caller at the edge node, too, which alone knows whether a caller without a key has used one of its host names.
func (f *forwarder) authenticate(r *http.Request) error {
	if f.opts.Gate == nil {
		return nil
	}
	_, err := identify(f.opts.Gate, r, f.opts.date())
	return err
}

func refuseExplained(w http.ResponseWriter, err error) {
	explain(w.Header(), HTTPStatus(err), err)
	Refuse(w, err)
}

func (f *forwarder) forward(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithCancel(clientOf(r.Context()))
	defer cancel()
	clear(w.Header())
	r = r.WithContext(ctx)
	r.Header.Del("Upgrade")
	control := http.NewResponseController(w)
	if r.ContentLength < 0 { // a stream, which the full node may answer before it ends
		_ = control.EnableFullDuplex() // HTTP/2 needs none
		r.Body = &pacedBody{r.Body, control, f.opts.PieceTimeout}
	}
	f.proxy.ServeHTTP(&pacedWriter{w, control, f.opts.PieceTimeout, func() {
		go func() {
			select {
			case <-f.opts.Stopping:
				cancel()
			case <-ctx.Done():
			}
		}()
	}}, r)
}

// pacedBody gives each read of a body its own deadline.
type pacedBody struct {
	io.ReadCloser
	control *http.ResponseController
	piece   time.Duration
}

func (b *pacedBody) Read(p []byte) (int, error) {
	_ = b.control.SetReadDeadline(time.Now().Add(b.piece)) // only the writers of tests have no deadlines
	return b.ReadCloser.Read(p)
}

// pacedWriter gives each write of a response its own deadline. The full node limits how long the whole may take.
type pacedWriter struct {
	http.ResponseWriter
	control  *http.ResponseController
	piece    time.Duration
	onStream func()
}

func (w *pacedWriter) WriteHeader(status int) {
	if strings.HasPrefix(w.Header().Get("Content-Type"), wire.ContentTypeEvents) {
		w.onStream()
	}
	_ = w.control.SetWriteDeadline(time.Now().Add(w.piece))
	w.ResponseWriter.WriteHeader(status)
}

func (w *pacedWriter) Write(b []byte) (int, error) {
	_ = w.control.SetWriteDeadline(time.Now().Add(w.piece))
	return w.ResponseWriter.Write(b)
}

// Unwrap is for http.ResponseController.
func (w *pacedWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

type edgeKey struct{}

// FromEdges returns the handler of a full node for the requests of edge nodes. It passes a forwarded request to the handler of its
// listener, as if the client had connected to this node, and all others to own.
func FromEdges(listeners map[string]http.Handler, own http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		listener := r.Header.Get(fieldEdgeListener)
		if listener == "" {
			own.ServeHTTP(w, r)
			return
		}
		h := listeners[listener]
		if h == nil {
			Refuse(w, fmt.Errorf("%w: the full node does not know this listener: upgrade the full nodes first", ErrUnavailable))
			return
		}
		r = r.WithContext(context.WithValue(r.Context(), edgeKey{}, r.Header.Get(fieldEdgeName)))
		r.RemoteAddr, r.Host = r.Header.Get(fieldEdgeClient), "localhost" // the edge node has checked the host and the origin
		r.Header.Del("Origin")
		h.ServeHTTP(w, r)
	})
}

// EdgeOf returns the name of the edge node that has forwarded a request, "" if none has.
func EdgeOf(ctx context.Context) string {
	name, _ := ctx.Value(edgeKey{}).(string)
	return name
}
