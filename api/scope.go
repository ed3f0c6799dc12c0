package api

import (
	"context"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/gorilla/mux"

	"github.com/openclaw/clawd/internal/access"
)

// scopeRule checks a request against the scope of its caller before the handler runs.
type scopeRule func(c *access.Caller, r *http.Request) error

// scopeRules has the routes that a key with a scope may use. All others are about the whole tenant and refuse such a key, so a new
// route is closed until it has a rule.
var scopeRules = map[string]scopeRule{
	"POST " + consumeTemplate:        agentInPath,
	"POST " + openTemplate:           agentInPath,
	"PUT " + turnTemplate:            agentInPath,
	"GET " + openTemplate:            agentInPath,
	"GET /v1/agents/{agent}":         agentInPath,
	"DELETE /v1/agents/{agent}":      agentInPath,
	"GET /v1/agents/{agent}/explain": agentInPath,
	"GET /v1/agents/{agent}/usage":   agentInPath,
	"POST /v1/agents/{agent}/refund": agentInPath,
	"POST /v1/agents/{agent}/reset":  agentInPath,
	"POST /v1/agents/{agent}/stop":   patternInPath,
	"POST /v1/agents/{agent}/resume": patternInPath,
	"POST " + batchTemplate:          byHandler,
	"POST " + checkTemplate:          byHandler,
	"POST " + usageTemplate:          byHandler,
	"POST " + settleTemplate:         byHandler,
	"GET /v1/reservations/{id}":      byHandler,
	"DELETE /v1/reservations/{id}":   byHandler,
	"GET /v1/message-batches/{id}":   byHandler,
	"PUT /v1/message-batches/{id}":   byHandler,
	"GET /v1/hold-stream":            byHandler,
	"GET /v1/agents":                 byHandler,
	"GET /v1/budgets":                byHandler,
	"POST /v1/budgets/top-ups":       byHandler,
	"GET /v1/stops":                  byHandler,
	"GET /v1/kv":                     byHandler,
	"POST /v1/kv":                    byHandler,
	"DELETE /v1/kv":                  byHandler,
	"GET /v1/kv/{key}":               byHandler,
	"PUT /v1/kv/{key}":               byHandler,
	"DELETE /v1/kv/{key}":            byHandler,
	"POST /v1/kv/{key}/increment":    byHandler,
	"POST /v1/kv/{key}/add":          byHandler,
	"POST /v1/kv/{key}/remove":       byHandler,
	"POST /v1/kv/{key}/expire":       byHandler,
	"POST /v1/kv/{key}/persist":      byHandler,
	"GET /v1/keys":                   byHandler,
	"POST /v1/keys":                  byHandler,
	"POST /v1/keys/{id}/rotate":      byHandler,
	"DELETE /v1/keys/{id}":           byHandler,
	"GET /v1/prices":                 notForAgents,
	"GET /v1/prices/{model}":         notForAgents,
	"GET /v1/cluster":                noTenantData,
	"GET /v1/whoami":                 noTenantData,
	" " + unmatched:                  noTenantData,
}

// leadRoutes are the further routes of a team's lead. Their handlers keep the lead within the team.
var leadRoutes = []string{"GET /v1/teams", "GET /v1/teams/{team}", "PUT /v1/teams/{team}/members/{member}", "POST /v1/lineup"}

// leads reports whether a caller uses a route as the lead of a team.
func leads(c *access.Caller, rt *route) bool {
	return c.IsLead() && slices.Contains(leadRoutes, rt.method+" "+rt.template)
}

// scopeRuleOf returns the rule of a route.
func scopeRuleOf(rt *route) scopeRule {
	if rule := scopeRules[rt.method+" "+rt.template]; rule != nil {
		return rule
	}
	return func(*access.Caller, *http.Request) error { return errUnscoped }
}

// byHandler is for routes whose handlers find the names in a body, a hold or a listing, and call the Permit functions.
func byHandler(*access.Caller, *http.Request) error { return nil }

func noTenantData(*access.Caller, *http.Request) error { return nil }

// notForAgents is for settings of the tenant that name no agent.
func notForAgents(c *access.Caller, _ *http.Request) error {
	if c.Role == access.Agent {
		return lacks(c)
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
