package proxy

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

	"github.com/openclaw/clawd/internal/cli/launch/proc"
	"github.com/openclaw/clawd/internal/cli/launch/runreport"
	"github.com/openclaw/clawd/internal/cli/launch/sysnet"
	"github.com/openclaw/clawd/internal/cli/launch/wiring"
	"github.com/openclaw/clawd/internal/net/listener"
)

const (
	proxyAuthorization = "Proxy-Authorization"
	// maxProxyRequests bounds the tunnels, and the intercepted requests, that are open at a time.
	maxProxyRequests = 10_000
)

// Handler serves a request that a program has addressed to a provider.
type Handler func(w http.ResponseWriter, r *http.Request, to Destination)

// Proxy is the proxy that the program finds in HTTPS_PROXY. It ends TLS for the sites of providers, and gives their requests to
// the front. It tunnels all other connections without reading them.
type Proxy struct {
	wiring    *wiring.Wiring
	front     Handler
	outbound  *Outbound
	log       *runreport.Log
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

// Open starts the proxy, and completes the wiring.
func Open(w *wiring.Wiring, front Handler, out *Outbound, log *runreport.Log) (_ *Proxy, err error) {
	p := &Proxy{wiring: w, front: front, outbound: out, log: log}
	if p.authority, err = newAuthority(w.Session, w.Sites, time.Now()); err != nil {
		return nil, fmt.Errorf("cannot create the certificate authority of the run: %w", err)
	}
	if w.Trust, err = wiring.WriteBundles(w.Scratch, w.Own, sysnet.Local(), p.authority.pem()); err != nil {
		return nil, fmt.Errorf("cannot write the certificate of the run: %w", err)
	}
	if err := w.WritePythonModules(); err != nil {
		return nil, fmt.Errorf("cannot write the files of the run: %w", err)
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	w.ProxiesHTTP = out.systemProxies().HTTP != ""
	w.ProxyAddr = l.Addr().String()
	if p.redirected, err = net.Listen("tcp", "127.0.0.1:0"); err != nil {
		return nil, errors.Join(err, l.Close())
	}
	if err := w.WritePreload(p.redirected.Addr().(*net.TCPAddr).Port, p.authority.pem()); err != nil {
		return nil, errors.Join(err, l.Close(), p.redirected.Close())
	}
	p.redirected = netutil.LimitListener(p.redirected, maxProxyRequests)
	p.closing, p.cutOff = context.WithCancel(context.Background())
	p.decrypted = &connQueue{addr: l.Addr(), conns: make(chan net.Conn), closed: make(chan struct{})}
	p.plain = &httputil.ReverseProxy{
		Rewrite:   func(r *httputil.ProxyRequest) { r.Out.URL.RawQuery = r.In.URL.RawQuery },
		Transport: out.Transport, FlushInterval: -1, ErrorLog: slog.NewLogLogger(log, slog.LevelDebug),
		ErrorHandler: func(w http.ResponseWriter, r *http.Request, err error) { p.unreachable(w, r.Host, err) },
	}
	options := listener.Options{
		Patience: listener.Patience{}.WithDefaults(), MaxRequests: maxProxyRequests, Log: log.Logger,
		OnFailure: func(err error) { log.Logger.Error("the proxy of the run has failed", "error", err) },
	}
	p.outer = listener.Serve(l, http.HandlerFunc(p.serve), options)
	options.ConnContext = func(ctx context.Context, conn net.Conn) context.Context {
		return context.WithValue(ctx, interceptedKey{}, conn)
	}
	options.PlainHTTP2 = true // The connections are decrypted already.
	p.inner = listener.Serve(p.decrypted, http.HandlerFunc(p.serveDecrypted), options)
	p.accepting.Go(func() { p.acceptRedirected(p.redirected) })
	return p, nil
}

// Close ends the tunnels at once, and waits for the intercepted calls until ctx ends. The sidecar settles calls that last longer.
func (p *Proxy) Close(ctx context.Context) {
	p.cutOff()
	// An error means that a request was cut off, or OnFailure has logged it.
	_ = p.redirected.Close()
	p.accepting.Wait()
	_ = p.outer.Stop(ctx)
	_ = p.inner.Stop(ctx)
	p.serving.Lock()
	p.outbound.Transport.CloseIdleConnections()
}

// serve answers a request to the proxy.
func (p *Proxy) serve(w http.ResponseWriter, r *http.Request) {
	if !p.serving.TryRLock() {
		http.Error(w, "clawd: the run has ended", http.StatusServiceUnavailable)
		return
	}
	defer p.serving.RUnlock()
	session, admitted := p.authenticate(r)
	if !admitted {
		// git sends its credentials only after status 407, so this request does not count as a failure of the run.
		p.log.Logger.Info("a request to the proxy lacks the password of HTTPS_PROXY", "host", r.Host)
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
		if to := p.destinationOf(host, port, session); len(to.Sites) > 0 {
			p.intercept(w, to)
		} else {
			p.tunnel(w, r)
		}
	}
}

// authenticate returns the session of a client that has the password. Browsers do not send it, so a client without credentials is
// admitted to the outermost run if it belongs to the same user.
func (p *Proxy) authenticate(r *http.Request) (session string, admitted bool) {
	w := p.wiring
	if r.Header[proxyAuthorization] == nil {
		client, err := netip.ParseAddrPort(r.RemoteAddr)
		return "", err == nil && proc.IsOwnConnection(client, netip.MustParseAddrPort(w.ProxyAddr))
	}
	credentials := http.Request{Header: http.Header{"Authorization": r.Header[proxyAuthorization]}}
	session, password, _ := credentials.BasicAuth()
	return session, w.IsPassword(password)
}

// forward serves a request with an absolute URL. Most are for plain HTTP, but axios sends HTTPS in this form, too.
func (p *Proxy) forward(w http.ResponseWriter, r *http.Request, session string) {
	host, port := wiring.CanonicalHost(r.URL.Hostname()), r.URL.Port()
	if port == "" {
		port = wiring.HTTPSPort
	}
	if to := p.destinationOf(host, port, session); len(to.Sites) > 0 && r.URL.Scheme == "https" {
		r.Header.Del(proxyAuthorization)
		p.front(w, r, to)
		return
	}
	p.log.Passed(host)
	control := http.NewResponseController(w)
	_ = control.SetReadDeadline(time.Time{}) // A transfer may take any time. The next read reports a closed connection.
	_ = control.SetWriteDeadline(time.Time{})
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	stop := context.AfterFunc(p.closing, cancel)
	defer stop()
	p.plain.ServeHTTP(w, r.WithContext(ctx))
}

func (p *Proxy) tunnel(w http.ResponseWriter, r *http.Request) {
	p.log.Passed(r.URL.Hostname())
	server, err := p.outbound.dial(p.closing, r.Host)
	if err != nil {
		p.unreachable(w, r.Host, err)
		return
	}
	client, err := Establish(w)
	if err != nil {
		_ = server.Close() // Nothing was sent.
		return
	}
	relay(p.closing, client, server)
}

// unreachable answers for a host that is no provider. The program would have had the same error without the run.
func (p *Proxy) unreachable(w http.ResponseWriter, host string, err error) {
	p.log.Logger.Info("cannot reach a host", "host", host, "error", err)
	http.Error(w, fmt.Sprintf("clawd: cannot reach %s: %v", host, err), http.StatusBadGateway)
}

// Establish accepts a CONNECT request, and returns its connection.
func Establish(w http.ResponseWriter) (net.Conn, error) {
	conn, buffered, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return nil, err
	}
	if _, err := io.WriteString(conn, "HTTP/1.1 200 Connection established\r\n\r\n"); err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	return withBuffered(conn, buffered.Reader), nil
}

// Destination is an address that a process of a run has called. It belongs to a provider if it has sites.
type Destination struct {
	Origin  *url.URL
	Sites   wiring.Sites
	Session string
}

// protocols offers HTTP/2 only for Bedrock, to which the AWS SDK for JavaScript speaks nothing else.
// Elsewhere, HTTP/2 would admit gRPC, whose calls the sidecar cannot read.
func (d Destination) protocols() []string {
	if upstream, _ := d.Sites.Route("/"); upstream == wiring.Bedrock {
		return []string{"http/1.1", "h2"}
	}
	return []string{"http/1.1"}
}

func (p *Proxy) destinationOf(host, port, session string) Destination {
	host = wiring.CanonicalHost(host)
	origin := &url.URL{Scheme: "https", Host: strings.TrimSuffix(net.JoinHostPort(host, port), ":"+wiring.HTTPSPort)}
	return Destination{Origin: origin, Sites: p.wiring.Sites.At(host, port), Session: session}
}

// interceptedConn is a decrypted connection to a provider.
type interceptedConn struct {
	net.Conn
	to Destination
}

type interceptedKey struct{}

// intercept accepts a request for a tunnel to a provider.
func (p *Proxy) intercept(w http.ResponseWriter, to Destination) {
	if client, err := Establish(w); err == nil {
		p.log.Connected(to.Origin.Hostname())
		p.decrypt(client, func(*tls.ClientHelloInfo) (Destination, error) { return to, nil })
	}
}

// decrypt ends the TLS of a connection, and hands the connection to the inner server. find tells where the client wants to go.
func (p *Proxy) decrypt(client net.Conn, find func(*tls.ClientHelloInfo) (Destination, error)) {
	var to Destination
	conn := tls.Server(client, &tls.Config{GetConfigForClient: func(hello *tls.ClientHelloInfo) (_ *tls.Config, err error) {
		if to, err = find(hello); err != nil {
			return nil, err
		}
		p.log.Connected(to.Origin.Hostname())
		certificate, err := p.authority.issue(to.Origin.Hostname())
		return &tls.Config{Certificates: []tls.Certificate{certificate}, NextProtos: to.protocols()}, err
	}})
	ctx, cancel := context.WithTimeout(p.closing, connectTimeout)
	defer cancel()
	if err := conn.HandshakeContext(ctx); err != nil {
		if to.Origin != nil {
			p.log.HandshakeFailed(to.Origin.Hostname(), err)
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

func (p *Proxy) serveDecrypted(w http.ResponseWriter, r *http.Request) {
	conn := r.Context().Value(interceptedKey{}).(*interceptedConn)
	p.log.Requested(conn.to.Origin.Hostname())
	p.front(w, r, conn.to)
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
