package launch

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httputil"
	"net/netip"
	"net/url"
	"strings"
	"sync"
	"time"

	"golang.org/x/net/netutil"

	"github.com/openclaw/clawd/internal/listener"
)

const (
	proxyAuthorization = "Proxy-Authorization"
	// maxProxyRequests bounds the tunnels, and the intercepted requests, that are open at a time.
	maxProxyRequests = 10_000
)

// httpsProxy is the proxy that the program finds in HTTPS_PROXY. It ends TLS for the sites of providers, and gives their requests to
// the front. It tunnels all other connections without reading them.
type httpsProxy struct {
	front     *front
	outbound  *outbound
	log       *runLog
	authority *authority

	outer, inner *listener.Server // for requests to the proxy; for requests within intercepted connections
	decrypted    *connQueue
	redirected   net.Listener // see acceptRedirected
	accepting    sync.WaitGroup
	plain        *httputil.ReverseProxy
	// closing ends with the run, and with it the tunnels. Each request to the proxy locks serving for reading.
	closing context.Context
	cutOff  context.CancelFunc
	serving sync.RWMutex
}

// openProxy starts the proxy, and completes the wiring of the front.
func openProxy(f *front, out *outbound, log *runLog) (_ *httpsProxy, err error) {
	p := &httpsProxy{front: f, outbound: out, log: log}
	w := f.wiring
	if p.authority, err = newAuthority(w.session, w.sites, time.Now()); err != nil {
		return nil, fmt.Errorf("cannot create the certificate authority of the run: %w", err)
	}
	if w.trust, err = writeBundles(w.scratch, w.own, p.authority.pem()); err != nil {
		return nil, fmt.Errorf("cannot write the certificate of the run: %w", err)
	}
	if err := w.writePythonModules(); err != nil {
		return nil, fmt.Errorf("cannot write the files of the run: %w", err)
	}
	l, err := net.Listen("tcp", anyPort)
	if err != nil {
		return nil, err
	}
	w.proxyAddr = l.Addr().String()
	if p.redirected, err = net.Listen("tcp", anyPort); err != nil {
		return nil, errors.Join(err, l.Close())
	}
	if err := w.writePreload(p.redirected.Addr().(*net.TCPAddr).Port, p.authority.pem()); err != nil {
		return nil, errors.Join(err, l.Close(), p.redirected.Close())
	}
	p.redirected = netutil.LimitListener(p.redirected, maxProxyRequests)
	p.closing, p.cutOff = context.WithCancel(context.Background())
	p.decrypted = &connQueue{addr: l.Addr(), conns: make(chan net.Conn), closed: make(chan struct{})}
	p.plain = &httputil.ReverseProxy{
		Rewrite:   func(r *httputil.ProxyRequest) { r.Out.URL.RawQuery = r.In.URL.RawQuery },
		Transport: out.transport, FlushInterval: -1, ErrorLog: slog.NewLogLogger(log, slog.LevelDebug),
		ErrorHandler: func(w http.ResponseWriter, r *http.Request, err error) { p.unreachable(w, r.Host, err) },
	}
	options := listener.Options{
		Patience: listener.Patience{}.WithDefaults(), MaxRequests: maxProxyRequests, Log: log.logger,
		OnFailure: func(err error) { log.logger.Error("the proxy of the run has failed", "error", err) },
	}
	p.outer = listener.Serve(l, http.HandlerFunc(p.serve), options)
	options.ConnContext = func(ctx context.Context, conn net.Conn) context.Context {
		return context.WithValue(ctx, interceptedKey{}, conn)
	}
	p.inner = listener.Serve(p.decrypted, http.HandlerFunc(p.serveDecrypted), options)
	p.accepting.Go(func() { p.acceptRedirected(p.redirected) })
	return p, nil
}

// close ends the tunnels at once, and waits for the intercepted calls until ctx ends. The sidecar settles calls that last longer.
func (p *httpsProxy) close(ctx context.Context) {
	p.cutOff()
	// An error means that a request was cut off, or OnFailure has logged it.
	_ = p.redirected.Close()
	p.accepting.Wait()
	_ = p.outer.Stop(ctx)
	_ = p.inner.Stop(ctx)
	p.serving.Lock()
	p.outbound.transport.CloseIdleConnections()
}

// serve answers a request to the proxy.
func (p *httpsProxy) serve(w http.ResponseWriter, r *http.Request) {
	if !p.serving.TryRLock() {
		http.Error(w, "clawd: the run has ended", http.StatusServiceUnavailable)
		return
	}
	defer p.serving.RUnlock()
	session, admitted := p.authenticate(r)
	if !admitted {
		// git sends its credentials only after status 407, so this request does not count as a failure of the run.
		p.log.logger.Info("a request to the proxy lacks the password of HTTPS_PROXY", "host", r.Host)
		w.Header().Set("Proxy-Authenticate", `Basic realm="clawd run"`)
		http.Error(w, "clawd: this proxy serves only the program of clawd run: send the password in HTTPS_PROXY", http.StatusProxyAuthRequired)
		return
	}
	host, port, err := net.SplitHostPort(r.Host)
	switch {
	case r.Method != http.MethodConnect && r.URL.IsAbs():
		p.forward(w, r, session)
	case r.Method != http.MethodConnect || err != nil:
		http.Error(w, "clawd: this is a proxy: send CONNECT HOST:PORT, or an absolute URL", http.StatusBadRequest)
	default:
		if to := p.destinationOf(host, port, session); len(to.sites) > 0 {
			p.intercept(w, to)
		} else {
			p.tunnel(w, r)
		}
	}
}

// authenticate returns the session of a client that has the password. Browsers do not send it, so a client without credentials is
// admitted to the outermost run if it belongs to the same user.
func (p *httpsProxy) authenticate(r *http.Request) (session string, admitted bool) {
	w := p.front.wiring
	if r.Header[proxyAuthorization] == nil {
		client, err := netip.ParseAddrPort(r.RemoteAddr)
		return "", err == nil && isOwnConnection(client, netip.MustParseAddrPort(w.proxyAddr))
	}
	credentials := http.Request{Header: http.Header{"Authorization": r.Header[proxyAuthorization]}}
	session, password, _ := credentials.BasicAuth()
	return session, isSecret(password, w.password)
}

// forward serves a request with an absolute URL. Most are for plain HTTP, but axios sends HTTPS in this form, too.
func (p *httpsProxy) forward(w http.ResponseWriter, r *http.Request, session string) {
	host, port := canonicalHost(r.URL.Hostname()), r.URL.Port()
	if port == "" {
		port = httpsPort
	}
	if to := p.destinationOf(host, port, session); len(to.sites) > 0 && r.URL.Scheme == "https" {
		r.Header.Del(proxyAuthorization)
		p.front.serveIntercepted(w, r, to)
		return
	}
	p.log.passed(host)
	control := http.NewResponseController(w)
	_ = control.SetReadDeadline(time.Time{}) // A transfer may take any time. The next read reports a closed connection.
	_ = control.SetWriteDeadline(time.Time{})
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	stop := context.AfterFunc(p.closing, cancel)
	defer stop()
	p.plain.ServeHTTP(w, r.WithContext(ctx))
}

func (p *httpsProxy) tunnel(w http.ResponseWriter, r *http.Request) {
	p.log.passed(r.URL.Hostname())
	server, err := p.outbound.dial(p.closing, r.Host)
	if err != nil {
		p.unreachable(w, r.Host, err)
		return
	}
	client, err := establish(w)
	if err != nil {
		_ = server.Close() // Nothing was sent.
		return
	}
	relay(p.closing, client, server)
}

// unreachable answers for a host that is no provider. The program would have had the same error without the run.
func (p *httpsProxy) unreachable(w http.ResponseWriter, host string, err error) {
	p.log.logger.Info("cannot reach a host", "host", host, "error", err)
	http.Error(w, fmt.Sprintf("clawd: cannot reach %s: %v", host, err), http.StatusBadGateway)
}

// establish accepts a CONNECT request, and returns its connection.
func establish(w http.ResponseWriter) (net.Conn, error) {
	conn, buffered, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return nil, err
	}
	if _, err := io.WriteString(conn, "HTTP/1.1 200 Connection established\r\n\r\n"); err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	return withBuffered(conn, buffered.Reader), nil
}

// destination is an address that a process of a run has called. It belongs to a provider if it has sites.
type destination struct {
	origin  *url.URL
	sites   sites
	session string
}

func (p *httpsProxy) destinationOf(host, port, session string) destination {
	host = canonicalHost(host)
	origin := &url.URL{Scheme: "https", Host: strings.TrimSuffix(net.JoinHostPort(host, port), ":"+httpsPort)}
	return destination{origin: origin, sites: p.front.wiring.sites.at(host, port), session: session}
}

// interceptedConn is a decrypted connection to a provider.
type interceptedConn struct {
	net.Conn
	to destination
}

type interceptedKey struct{}

// intercept accepts a request for a tunnel to a provider.
func (p *httpsProxy) intercept(w http.ResponseWriter, to destination) {
	if client, err := establish(w); err == nil {
		p.log.connected(to.origin.Hostname())
		p.decrypt(client, func(*tls.ClientHelloInfo) (destination, error) { return to, nil })
	}
}

// decrypt ends the TLS of a connection, and hands the connection to the inner server. find tells where the client wants to go.
func (p *httpsProxy) decrypt(client net.Conn, find func(*tls.ClientHelloInfo) (destination, error)) {
	var to destination
	conn := tls.Server(client, &tls.Config{GetConfigForClient: func(hello *tls.ClientHelloInfo) (_ *tls.Config, err error) {
		if to, err = find(hello); err != nil {
			return nil, err
		}
		p.log.connected(to.origin.Hostname())
		certificate, err := p.authority.issue(to.origin.Hostname())
		return &tls.Config{Certificates: []tls.Certificate{certificate}, NextProtos: []string{"http/1.1"}}, err
	}})
	ctx, cancel := context.WithTimeout(p.closing, connectPatience)
	defer cancel()
	if err := conn.HandshakeContext(ctx); err != nil {
		if to.origin != nil {
			p.log.handshakeFailed(to.origin.Hostname(), err)
		}
		_ = conn.Close() // The log has the cause.
		return
	}
	select {
	case p.decrypted.conns <- &interceptedConn{Conn: conn, to: to}:
	case <-p.closing.Done():
		_ = conn.Close() // No request was read.
	}
}

func (p *httpsProxy) serveDecrypted(w http.ResponseWriter, r *http.Request) {
	conn := r.Context().Value(interceptedKey{}).(*interceptedConn)
	p.log.requested(conn.to.origin.Hostname())
	p.front.serveIntercepted(w, r, conn.to)
}

// connQueue is a listener for connections that are open already.
type connQueue struct {
	addr      net.Addr
	conns     chan net.Conn
	closed    chan struct{}
	closeOnce sync.Once
}

func (q *connQueue) Accept() (net.Conn, error) {
	select {
	case conn := <-q.conns:
		return conn, nil
	case <-q.closed:
		return nil, net.ErrClosed
	}
}

func (q *connQueue) Close() error {
	q.closeOnce.Do(func() { close(q.closed) })
	return nil
}

func (q *connQueue) Addr() net.Addr { return q.addr }
