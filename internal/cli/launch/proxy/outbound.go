package proxy

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/base64"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	"golang.org/x/net/http/httpproxy"
	"golang.org/x/net/proxy"

	"github.com/openclaw/clawd/internal/cli/launch/environ"
	"github.com/openclaw/clawd/internal/cli/launch/sysnet"
	"github.com/openclaw/clawd/internal/cli/launch/wiring"
)

// connectTimeout limits the time to open a connection, including the answer of the user's proxy.
const connectTimeout = 30 * time.Second

// Outbound reaches other hosts as the program would have: through the user's proxy, if there is one, and with the user's roots.
type Outbound struct {
	Transport *http.Transport
	own       httpproxy.Config
	system    sysnet.System

	mu      sync.Mutex
	proxies sysnet.Proxies
	readAt  time.Time
}

// NewOutbound uses the proxies in the user's variables, or else the proxies of the system.
func NewOutbound(own environ.Variables, system sysnet.System) *Outbound {
	o := &Outbound{Transport: http.DefaultTransport.(*http.Transport).Clone()}
	o.own = httpproxy.Config{
		HTTPProxy:  cmp.Or(own.EitherCase("HTTP_PROXY"), own.EitherCase("ALL_PROXY")),
		HTTPSProxy: cmp.Or(own.EitherCase("HTTPS_PROXY"), own.EitherCase("ALL_PROXY")),
		NoProxy:    own.EitherCase("NO_PROXY"),
	}
	if o.own.HTTPProxy == "" && o.own.HTTPSProxy == "" && o.own.NoProxy != "*" {
		o.system = system
	}
	o.Transport.Proxy = func(r *http.Request) (*url.URL, error) { return o.proxyFor(r.URL) }
	o.Transport.TLSClientConfig = &tls.Config{RootCAs: wiring.UpstreamRoots(own)}
	return o
}

// systemProxies reads the settings again from time to time, because a laptop changes its network.
func (o *Outbound) systemProxies() sysnet.Proxies {
	const life = 10 * time.Second
	o.mu.Lock()
	defer o.mu.Unlock()
	if time.Since(o.readAt) > life {
		o.proxies = o.system.Proxies()
		o.readAt = time.Now()
	}
	return o.proxies
}

// IgnoresScript reports that only a script of the system knows the proxy.
func (o *Outbound) IgnoresScript() bool {
	system := o.systemProxies()
	return system.HasScript && system.HTTPS == ""
}

// proxyFor returns nil for a direct connection.
func (o *Outbound) proxyFor(target *url.URL) (*url.URL, error) {
	system := o.systemProxies()
	if system.SkipsSimpleHosts && !strings.ContainsAny(target.Hostname(), ".:") {
		return nil, nil
	}
	settings := httpproxy.Config{
		HTTPProxy:  cmp.Or(o.own.HTTPProxy, system.HTTP),
		HTTPSProxy: cmp.Or(o.own.HTTPSProxy, system.HTTPS),
		NoProxy:    o.own.NoProxy + "," + system.Exceptions,
	}
	return settings.ProxyFunc()(target)
}

// dial opens a connection for a tunnel to host:port.
func (o *Outbound) dial(ctx context.Context, address string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	via, err := o.proxyFor(&url.URL{Scheme: "https", Host: address})
	switch {
	case err != nil:
		return nil, err
	case via == nil:
		return new(net.Dialer).DialContext(ctx, "tcp", address)
	case via.Scheme == "http" || via.Scheme == "https":
		return o.dialThrough(ctx, via, address)
	}
	socks, err := proxy.FromURL(via, proxy.Direct)
	if err != nil {
		return nil, err
	}
	return socks.(proxy.ContextDialer).DialContext(ctx, "tcp", address)
}

// dialThrough asks an HTTP proxy for a tunnel.
func (o *Outbound) dialThrough(ctx context.Context, via *url.URL, address string) (net.Conn, error) {
	var dialer proxy.ContextDialer = new(net.Dialer)
	port := cmp.Or(via.Port(), "80")
	if via.Scheme == "https" {
		dialer = &tls.Dialer{Config: &tls.Config{RootCAs: o.Transport.TLSClientConfig.RootCAs}}
		port = cmp.Or(via.Port(), wiring.HTTPSPort)
	}
	conn, err := dialer.DialContext(ctx, "tcp", net.JoinHostPort(via.Hostname(), port))
	if err != nil {
		return nil, err
	}
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() }) // This ends the wait for the answer.
	defer stop()
	request := &http.Request{Method: http.MethodConnect, URL: &url.URL{Opaque: address}, Host: address, Header: http.Header{}}
	if via.User != nil {
		password, _ := via.User.Password()
		request.Header.Set(proxyAuthorization, "Basic "+base64.StdEncoding.EncodeToString([]byte(via.User.Username()+":"+password)))
	}
	if err := request.Write(conn); err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	reader := bufio.NewReader(conn)
	answer, err := http.ReadResponse(reader, request) // The body is the tunnel, so it stays unread.
	if err == nil && answer.StatusCode != http.StatusOK {
		err = fmt.Errorf("the proxy %s answers %s", via.Host, answer.Status)
	}
	if err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	return withBuffered(conn, reader), nil
}
