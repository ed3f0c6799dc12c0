package node

import (
	"cmp"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"github.com/openclaw/clawd/api"
)

// What people may read and write at the address of a gateway. Other paths under /v1 are model calls
// with a wrong base URL, which the proxy explains.
var (
	selfServiceReads  = regexp.MustCompile(`^/(|ui|readyz|openapi\.yaml|v1/(whoami|agents|budgets|stops|teams))(/|$)`)
	selfServiceWrites = regexp.MustCompile(`^/v1/(teams/|lineup$)`)
)

// withSelfService serves the pages and the routes for people beside the proxy.
func (s *SidecarGateway) withSelfService(proxy, public http.Handler) http.Handler {
	if !s.SelfService {
		return proxy
	}
	public = api.SelfService(public)
	upstreams := upstreamNames(slices.Concat(s.Models, s.Services))
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		paths := selfServiceWrites
		if r.Method == http.MethodGet || r.Method == http.MethodHead {
			paths = selfServiceReads
		}
		first, _, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, "/"), "/")
		if !slices.Contains(upstreams, first) && paths.MatchString(r.URL.EscapedPath()) {
			public.ServeHTTP(w, r)
			return
		}
		proxy.ServeHTTP(w, r)
	})
}

// denialAdvice tells a person whose call is denied where to look, and whom to ask.
func (n *Node) denialAdvice(r *http.Request) (advice string) {
	s := n.options.describeSidecar()
	if s.Console {
		called := "http://" + r.Host
		if n.certs != nil {
			called = "https://" + r.Host
		}
		advice = "; see your spending at " + cmp.Or(strings.TrimRight(s.URL, "/"), called) + "/ui/"
	}
	if s.Contact != "" {
		advice += " (contact: " + s.Contact + ")"
	}
	return advice
}
