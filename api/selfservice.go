package api

import (
	"context"
	"fmt"
	"net/http"

	"github.com/gorilla/mux"
)

var errNotPersonal = fmt.Errorf("%w: the address of the gateway serves only the keys of members and leads: "+
	"use this key at the address of the API (http-addr)", ErrForbidden)

type selfServiceKey struct{}

// SelfService restricts the handler of NewPublic to keys of the role agent. A gateway's address is
// open to many more machines than the API, so an administrator's key must be of no use there.
func SelfService(public http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		public.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), selfServiceKey{}, true)))
	})
}

func isSelfService(r *http.Request) bool { return r.Context().Value(selfServiceKey{}) != nil }

// ServedAtGateway reports whether the address of a gateway serves the route of a request. public is
// a result of NewPublic.
func ServedAtGateway(public http.Handler, r *http.Request) bool {
	s, ok := public.(*server)
	return ok && s.gateway.Match(r, &mux.RouteMatch{})
}

func gatewayRoutes(table []route) *mux.Router {
	router := mux.NewRouter().UseEncodedPath().SkipClean(true)
	for _, rt := range table {
		if !rt.grant.gateway {
			continue
		}
		methods := []string{rt.method}
		if rt.method == http.MethodGet {
			methods = append(methods, http.MethodHead)
		}
		router.Path(pattern(rt.template)).Methods(methods...)
	}
	return router
}
