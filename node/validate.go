package node

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/openclaw/clawd/internal/cluster/discovery"
	"github.com/openclaw/clawd/internal/cluster/peering"
	"github.com/openclaw/clawd/internal/net/network"
)

// Validate reports everything that is wrong with o after its defaults are filled in, one line for each complaint. Each complaint wraps
// ErrInvalidOptions. Validate touches neither files nor sockets.
func (o Options) Validate() error {
	o = o.WithDefaults()
	var c complaints
	c.name("name", o.Name, true)
	c.name("cluster", o.Cluster, false)
	o = o.forRole(&c)
	o.validateClientListeners(&c)
	o.validatePeerListeners(&c)
	o.validateAddresses(&c)
	if err := o.DefaultPolicy.Validate(); err != nil {
		c.add("default policy: %w", err)
	}
	o.validateIntervals(&c)
	o.validateReporting(&c)
	o.Backups.Check(c.add)
	o.validateBounds(&c)
	return errors.Join(c...)
}

func (o Options) validateClientListeners(c *complaints) {
	encrypted := o.Insecure || o.TLS.Used() || o.TLSElsewhere
	const protection = "TLS and API keys (--tls-cert-file, or --tls off behind a balancer with TLS, and --admin-key-file)"
	c.listener("http address", o.HTTPAddr, encrypted, protection)
	if o.AdminAddr != "" {
		c.listener("admin address", o.AdminAddr, encrypted, protection)
	}
	o.Gateways.validate(c, encrypted, protection)
	wanted := o.TLS.Used() || o.TLS.ClientCA != ""
	complete := o.TLS.Cert != "" && o.TLS.Key != ""
	if wanted && !complete {
		c.add("tls needs a certificate and its key; a client authority needs both")
	}
}

func (o Options) validatePeerListeners(c *complaints) {
	hasSecret := len(o.PeerSecret) > 0
	c.listener("peer address", o.PeerAddr, o.Insecure || hasSecret || o.PeerTLS.Used(), "--peer-cert-file or --peer-secret-file")
	wanted := o.PeerTLS.Used() || o.PeerTLS.ClientCA != ""
	complete := o.PeerTLS.Cert != "" && o.PeerTLS.Key != "" && o.PeerTLS.ClientCA != ""
	if wanted && !complete {
		c.add("calls between nodes need a certificate, its key and the authority, or none of them")
	}
	if o.PeerTLS.Used() && hasSecret {
		c.add("calls between nodes are secured by certificates or by a peer secret, not by both")
	}
	if n := len(o.PeerSecret); n > 0 && n < 32 {
		c.add("peer secret has %d bytes, want at least 32", n)
	}
	c.listener("gossip address", o.GossipAddr, o.Insecure || len(o.GossipKey) > 0, "--gossip-key-file")
	switch len(o.GossipKey) {
	case 0, 16, 24, 32:
	default:
		c.add("gossip key has %d bytes, want 16, 24 or 32", len(o.GossipKey))
	}
}

func (o Options) validateAddresses(c *complaints) {
	c.ipLiteral("gossip address", o.GossipAddr)
	c.advertised("advertised http address", o.AdvertiseHTTP, false)
	c.advertised("advertised peer address", o.AdvertisePeer, false)
	c.advertised("advertised gossip address", o.AdvertiseGossip, true)
	for _, host := range o.AllowedHosts {
		if !hostName.MatchString(host) {
			c.add("allowed host %q: want a host name such as clawd.example.com, without a scheme or a port", host)
		}
	}
	if _, err := discovery.Parse(o.Join, discovery.Environment{}); err != nil {
		for _, line := range strings.Split(err.Error(), "\n") {
			c.add("%s", line)
		}
	}
}

func (o Options) validateIntervals(c *complaints) {
	c.between("flush interval", o.FlushInterval, time.Millisecond, 10*time.Second)
	c.between("pull interval", o.PullInterval, 10*time.Millisecond, 10*time.Minute)
	c.between("audit interval", o.AuditInterval, time.Second, 30*24*time.Hour)
	c.between("denials age", o.DenialsAge, time.Minute, DefaultDenialsAge)
	if o.AuditLogAge != 0 && o.AuditLogAge < time.Hour {
		c.add("audit log age is %v, want at least 1h, or 0 to keep entries until newer ones displace them", o.AuditLogAge)
	}
	c.between("gossip probe interval", o.GossipProbeInterval, 100*time.Millisecond, 30*time.Second)
	if o.Solitary && len(o.Join) > 0 {
		c.add("a solitary node cannot join a cluster")
	}
	c.between("drain timeout", o.DrainTimeout, 10*time.Millisecond, 10*time.Minute)
	c.between("sync wait", o.SyncWait, time.Millisecond, time.Hour)
	c.between("header timeout", o.Patience.Header, 10*time.Millisecond, 10*time.Minute)
	c.between("body timeout", o.Patience.Body, 10*time.Millisecond, time.Hour)
	c.between("answer timeout", o.Patience.Answer, 10*time.Millisecond, time.Hour)
	c.between("idle timeout", o.Patience.Idle, 10*time.Millisecond, 24*time.Hour)
}

func (o Options) validateReporting(c *complaints) {
	if !(o.AccessLog >= 0 && o.AccessLog <= 1) {
		c.add("access log is a share of %v, want 0 to 1", o.AccessLog)
	}
	if u, err := url.Parse(o.OTLPEndpoint); err != nil { // The error would repeat the URL, and a password in it.
		c.add("otlp endpoint is not a URL such as http://127.0.0.1:4318")
	} else if o.OTLPEndpoint != "" && (u.Host == "" || u.Scheme != "http" && u.Scheme != "https") {
		c.add("otlp endpoint %q is not an http or https URL", u.Redacted())
	}
	if err := o.Webhook.Validate(); err != nil {
		c.add("%v", err)
	}
	if o.TopAgents > 1000 {
		c.add("top agents is %d, want at most 1000: each is a time series", o.TopAgents)
	}
}

func (o Options) validateBounds(c *complaints) {
	if o.PeerRows < 1 || o.PeerRows > peering.MostPeerRows {
		c.add("peer rows a second is %d, want 1 to %d", o.PeerRows, peering.MostPeerRows)
	}
	if o.HotAgents < 1 {
		c.add("hot agents is %d, want at least 1", o.HotAgents)
	}
	if o.CacheBytes < 1<<20 {
		c.add("cache is %d bytes, want at least 1 MiB", o.CacheBytes)
	}
	c.atLeast("max connections", o.MaxConnections, 1)
	c.atLeast("max connections per address", o.MaxConnectionsPerAddress, 0)
	c.atLeast("max watchers", o.MaxWatchers, 1)
	if o.MaxHeldBytes < 16<<20 {
		c.add("max held bytes is %d, want at least 16 MiB: two pages of values for each of two tenants", o.MaxHeldBytes)
	}
	if b := o.Patience.HeaderBytes; b < 4<<10 || b > 1<<20 {
		c.add("max header bytes is %d, want 4 KiB to 1 MiB", b)
	}
}

// complaints collects what Validate finds.
type complaints []error

func (c *complaints) add(format string, args ...any) {
	*c = append(*c, fmt.Errorf("%w: %w", ErrInvalidOptions, fmt.Errorf(format, args...)))
}

func (c *complaints) atLeast(what string, n, least int) {
	if n < least {
		c.add("%s is %d, want at least %d", what, n, least)
	}
}

// nodeName is what Serf accepts with ValidateNodeNames.
var nodeName = regexp.MustCompile(`^[A-Za-z0-9\-.]{1,128}$`)

// hostName is a name or an address as a URL contains it, or the end of names.
var hostName = regexp.MustCompile(`^(\.?[A-Za-z0-9_\-.]{1,253}|\[?[0-9A-Fa-f:.]+\]?)$`)

func (c *complaints) name(what, name string, optional bool) {
	if name == "" && optional {
		return
	}
	if !nodeName.MatchString(name) {
		c.add("%s %q: want 1 to 128 letters, digits, '-' or '.'", what, name)
	}
}

// listener checks the address of a listener. protected reports whether it may be beyond loopback, and protection names
// the settings for that.
func (c *complaints) listener(what, addr string, protected bool, protection string) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		c.add("%s %q: want host:port", what, addr)
		return
	}
	c.port(what, addr, port)
	if !protected && !network.IsLoopback(host) {
		c.add("%s %q listens beyond loopback and nothing authenticates its callers; "+
			"use a loopback address, %s, or --insecure", what, addr, protection)
	}
}

func (c *complaints) port(what, addr, port string) {
	if _, err := strconv.ParseUint(port, 10, 16); err != nil {
		c.add("%s %q: the port is not a number between 0 and 65535", what, addr)
	}
}

func (c *complaints) ipLiteral(what, addr string) {
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		return // said by listener
	}
	if _, err := netip.ParseAddr(host); err != nil {
		c.add("%s %q: the host must be an IP address", what, addr)
	}
}

func (c *complaints) advertised(what, addr string, ip bool) {
	if addr == "" {
		return
	}
	host, port, err := network.SplitHostPort(addr)
	switch {
	case err != nil || host == "":
		c.add("%s %q: want host or host:port", what, addr)
		return
	case len(addr) > network.MaxAddress:
		c.add("%s: %d bytes, want at most %d", what, len(addr), network.MaxAddress)
	case port != "":
		c.port(what, addr, port)
	}
	if ip {
		if _, err := netip.ParseAddr(host); err != nil {
			c.add("%s %q: the host must be an IP address", what, addr)
		}
	}
}

func (c *complaints) between(what string, d, low, high time.Duration) {
	if d < low || d > high {
		c.add("%s is %v, want %v to %v", what, d, low, high)
	}
}
