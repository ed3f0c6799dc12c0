package standalone

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"time"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/net/listener"
	"github.com/openclaw/clawd/internal/net/network"
	"github.com/openclaw/clawd/sidecar"
)

// Mode is what the sidecar does while no node can be reached.
type Mode string

// The modes. Local grants an agent half of each limit: of what the nodes last reported as left, and of
// its refill. It grants no call of a model under a limit of money. No mode grants a call under a
// strict limit, or of a stopped agent.
const (
	Local Mode = "local"
	Deny  Mode = "deny"
	Allow Mode = "allow"
)

// DefaultHoldTimeout is the default of Options.HoldTimeout.
const DefaultHoldTimeout = 2 * time.Second

// Options configure a Sidecar. Client, Addr and an upstream are required.
type Options struct {
	sidecar.Settings
	// Client calls the nodes.
	Client *client.Client
	// HoldTimeout is how long a call waits for a node before OnUnavailable decides.
	HoldTimeout time.Duration
	// OnUnavailable decides while no node can be reached. Default: Local.
	OnUnavailable Mode
	// UnknownCallsPerMinute is the limit that Local applies to each agent that the sidecar has not
	// served before. Default: 0, with which such an agent gets status 503.
	UnknownCallsPerMinute int64
	// Addr is where programs call the sidecar. Port 0 selects a free port.
	Addr string
	// AdminAddr serves /metrics and /livez, without TLS. Default: none.
	AdminAddr string
	// TLS has the files for Addr, which are read again when they change. Default: no TLS.
	TLS listener.TLSFiles
	// Insecure lets Addr be beyond loopback without client certificates.
	Insecure bool
	// AllowedHosts are names of the sidecar that a public web site could have, see api.Hosts.
	AllowedHosts []string
	// Patience has the time limits of connections. Default: those of a node.
	Patience listener.Patience
	// Wrap returns the limiter that the proxy uses, given the one that calls the nodes. Default: that one.
	Wrap func(sidecar.Limiter) sidecar.Limiter
	// Front and Transport are as in sidecar.Options.
	Front     func(proxy http.Handler) http.Handler
	Transport *http.Transport
	// Network has the listeners. Default: the system's network.
	Network network.Network
	// Logger receives errors of upstreams and nodes. Default: silent.
	Logger *slog.Logger
}

// Validate reports the first invalid option.
func (o *Options) Validate() error {
	host, _, err := net.SplitHostPort(o.Addr)
	switch {
	case o.Client == nil:
		return errors.New("standalone: Options.Client is missing")
	case err != nil:
		return fmt.Errorf("invalid listen address %q: use host:port", o.Addr)
	case o.TLS != listener.TLSFiles{} && (o.TLS.Cert == "" || o.TLS.Key == ""):
		return errors.New("TLS needs a certificate and its key: set --tls-cert-file and --tls-key-file")
	case !network.IsLoopback(host) && o.TLS.ClientCA == "" && !o.Insecure:
		return fmt.Errorf("%q listens beyond loopback and nothing authenticates its callers: use a loopback address, --tls-client-ca-file, "+
			"or --insecure", o.Addr)
	case o.OnUnavailable != "" && o.OnUnavailable != Local && o.OnUnavailable != Deny && o.OnUnavailable != Allow:
		return fmt.Errorf("invalid mode %q: use local, deny or allow", o.OnUnavailable)
	case o.UnknownCallsPerMinute < 0:
		return fmt.Errorf("invalid --unknown-calls-per-minute %d: use 0 or more", o.UnknownCallsPerMinute)
	}
	return o.Settings.Validate()
}
