package node

import (
	"fmt"
	"net"
	"net/http"

	"github.com/openclaw/clawd/api"
)

// encrypt loads the certificate of the public and the admin listener, and makes them speak TLS. If clients need a certificate,
// callers without one still reach the probes: a kubelet, a load balancer and the watchdog cannot present one.
func (n *Node) encrypt(s *sockets, o api.Options) error {
	if err := n.credentials.LoadPublic(n.options.TLS); err != nil {
		return err
	}
	var anonymous http.Handler
	if n.options.TLS.ClientCA != "" {
		o.Metrics = nil
		probes, err := api.NewOperations(o)
		if err != nil {
			return err
		}
		anonymous = onlyProbes(probes)
	}
	for _, l := range []*net.Listener{&s.http, &s.admin} {
		if *l != nil {
			*l = n.credentials.Public.WrapAllowing(*l, n.options.Patience.Header, anonymous)
		}
	}
	return nil
}

// onlyProbes answers the probes with their status code alone, because their bodies describe the cluster.
func onlyProbes(probes http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/livez", "/readyz":
			probes.ServeHTTP(statusOnly{w}, r)
		default:
			api.Refuse(w, fmt.Errorf("%w: this node requires a client certificate of its authority", api.ErrForbidden))
		}
	})
}

// statusOnly discards the body of a response and the header fields that describe it.
type statusOnly struct{ http.ResponseWriter }

func (statusOnly) Header() http.Header         { return http.Header{} }
func (statusOnly) Write(b []byte) (int, error) { return len(b), nil }
