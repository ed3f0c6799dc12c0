package node

import (
	"net/http"
	"slices"
	"strings"

	"github.com/openclaw/clawd/api"
)

// withSelfService serves the console and the routes for people beside the proxy. Other paths under
// /v1 are model calls with a wrong base URL, which the proxy explains.
func (s *SidecarGateway) withSelfService(proxy, routes http.Handler, noConsole bool) http.Handler {
	if !s.SelfService {
		return proxy
	}
	public := api.SelfService(routes)
	if !noConsole {
		public = withConsole(public)
	}
	upstreams := upstreamNames(slices.Concat(s.Models, s.Services))
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		first, _, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, "/"), "/")
		reads := r.Method == http.MethodGet || r.Method == http.MethodHead
		isConsole := reads && (first == "" || first == "ui")
		if !slices.Contains(upstreams, first) && (isConsole || api.ServedAtGateway(routes, r)) {
			public.ServeHTTP(w, r)
			return
		}
		proxy.ServeHTTP(w, r)
	})
}

// denialAdvice follows the message of each denial. Products pass that message on to their own users, so
// it names only an address that the operator has advertised.
func (o *Options) denialAdvice(*http.Request) (advice string) {
	s := o.describeSidecar()
	if s.Console && s.URL != "" {
		advice = "; see your spending at " + strings.TrimRight(s.URL, "/") + "/ui/"
	}
	if s.Contact != "" {
		advice += " (contact: " + s.Contact + ")"
	}
	return advice
}
