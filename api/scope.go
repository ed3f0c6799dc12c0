package api

import (
	"context"
	"net/http"
	"net/url"
	"strings"

	"github.com/gorilla/mux"

	"github.com/openclaw/clawd/internal/access"
)

// scopeRule checks a request against the scope of its caller before the handler runs.
type scopeRule func(c *access.Caller, r *http.Request) error

// byHandler is for routes whose handlers find the names in a body, a hold or a listing, and call the Permit functions.
func byHandler(*access.Caller, *http.Request) error { return nil }

func noTenantData(*access.Caller, *http.Request) error { return nil }

// notForAgents is for settings of the tenant that name no agent.
func notForAgents(c *access.Caller, _ *http.Request) error {
	if c.Role == access.Agent {
		return lacks(c, access.Adjust)
	}
	return nil
}

func agentInPath(c *access.Caller, r *http.Request) error { return permitPath(c, r, PermitAgent) }

func patternInPath(c *access.Caller, r *http.Request) error { return permitPath(c, r, permitPattern) }

func permitPath(c *access.Caller, r *http.Request, permit func(*access.Caller, string) error) error {
	agent, err := url.PathUnescape(mux.Vars(r)["agent"])
	if err != nil {
		return Invalid("agent", "is not percent-encoded properly")
	}
	return permit(c, agent)
}

// pathKey returns the key of the store in the path, if the caller may use it.
func pathKey(w http.ResponseWriter, r *http.Request, use KeyUse) (string, error) {
	key, err := keyIn(mux.Vars(r)["key"], r.Method)
	if err != nil {
		return "", err
	}
	return key, PermitKey(callerOf(w), key, use)
}

// lister reads a page of items that are ordered by name.
type lister[T any] func(context.Context, Page) (items []T, more bool, err error)

// inScope restricts a listing by agent to the scope of a caller. The last item of a page is always in the scope, so the position of the
// next page reveals no other name.
func inScope[T any](c *access.Caller, read lister[T], name func(*T) string, reaches func(string) bool) lister[T] {
	if !c.Scoped() {
		return read
	}
	return func(ctx context.Context, asked Page) (list []T, more bool, err error) {
		for _, prefix := range c.AgentPrefixes(asked.Prefix) {
			p := Page{Tenant: asked.Tenant, Prefix: prefix, After: asked.After, Limit: maxPage}
			for more = p.After < prefix || strings.HasPrefix(p.After, prefix); more; {
				var items []T
				if items, more, err = read(ctx, p); err != nil {
					return nil, false, err
				}
				for i := range items {
					if p.After = name(&items[i]); !reaches(p.After) {
						continue
					}
					if len(list) == asked.Limit {
						return list, true, nil
					}
					list = append(list, items[i])
				}
			}
		}
		return list, false, nil
	}
}
