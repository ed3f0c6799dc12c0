package api

import (
	"context"
	"fmt"
	"net/http"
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
