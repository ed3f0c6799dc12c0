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
	"time"

	"golang.org/x/net/http/httpproxy"
	"golang.org/x/net/proxy"

	"github.com/openclaw/clawd/internal/cli/launch/environ"
	"github.com/openclaw/clawd/internal/cli/launch/wiring"
)

// connectPatience limits the time to open a connection, including the answer of the user's proxy.
const connectPatience = 30 * time.Second

// Outbound reaches other hosts as the program would have: through the user's proxy, if there is one, and with the user's roots.
type Outbound struct {
	Transport *http.Transport
	proxyFor  func(*url.URL) (*url.URL, error)
}

func NewOutbound(own environ.Variables) *Outbound {
	settings := httpproxy.Config{
		HTTPProxy:  cmp.Or(own.EitherCase("HTTP_PROXY"), own.EitherCase("ALL_PROXY")),
		HTTPSProxy: cmp.Or(own.EitherCase("HTTPS_PROXY"), own.EitherCase("ALL_PROXY")),
		NoProxy:    own.EitherCase("NO_PROXY"),
	}
	o := &Outbound{Transport: http.DefaultTransport.(*http.Transport).Clone(), proxyFor: settings.ProxyFunc()}
	o.Transport.Proxy = func(r *http.Request) (*url.URL, error) { return o.proxyFor(r.URL) }
	o.Transport.TLSClientConfig = &tls.Config{RootCAs: wiring.UpstreamRoots(own)}
	return o
}

// dial opens a connection for a tunnel to host:port.
func (o *Outbound) dial(ctx context.Context, address string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, connectPatience)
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
