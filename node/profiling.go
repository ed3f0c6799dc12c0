package node

import (
	"net/http"
	"net/http/pprof"
	"strings"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/internal/access"
)

// withProfiling adds pprof to the routes of the admin listener, for keys that may operate the node.
func withProfiling(h http.Handler, guard *access.Guard, date func() time.Time) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("/debug/pprof/", pprof.Index)
	mux.HandleFunc("/debug/pprof/cmdline", pprof.Cmdline)
	mux.HandleFunc("/debug/pprof/profile", pprof.Profile)
	mux.HandleFunc("/debug/pprof/symbol", pprof.Symbol)
	mux.HandleFunc("/debug/pprof/trace", pprof.Trace)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !strings.HasPrefix(r.URL.Path, "/debug/") {
			h.ServeHTTP(w, r)
			return
		}
		if err := api.Admits(guard, r, access.Operate, date()); err != nil {
			api.Refuse(w, err)
			return
		}
		// A profile takes as long as its caller said.
		_ = http.NewResponseController(w).SetWriteDeadline(time.Time{})
		mux.ServeHTTP(w, r)
	})
}
