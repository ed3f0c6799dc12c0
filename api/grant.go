package api

import (
	"net/http"

	"github.com/gorilla/mux"

	"github.com/openclaw/clawd/internal/access"
)

// grant has all access rules of a route. The zero value admits nobody, and each method opens the
// route to further callers.
type grant struct {
	right      access.Right
	scope      scopeRule // nil refuses keys with a scope
	leads      bool
	holder     bool
	gateway    bool
	rescue     bool
	otherUsers bool // see orOtherUser
}

// needs admits the keys that have a right and no scope, at the address of the API.
func needs(right access.Right) grant { return grant{right: right} }

// scoped also admits a key with a scope, if the request passes the rule.
func (g grant) scoped(rule scopeRule) grant {
	g.scope = rule
	return g
}

// orLead also admits the lead of a team. The handler must keep the lead within the team.
func (g grant) orLead() grant {
	g.leads = true
	return g
}

// orHolder also admits a key of role agent whose own ID is in the path.
func (g grant) orHolder() grant {
	g.holder = true
	return g
}

// atGateway also serves the route at the public address of a gateway, to members and leads.
func (g grant) atGateway() grant {
	g.gateway = true
	return g
}

// orOtherUser also serves the route to another user of a machine whose node has no keys. It is for the
// reads that are a part of spending: a sidecar watches for the stop of an agent, and a client looks
// for a reservation whose answer it has lost.
func (g grant) orOtherUser() grant {
	g.otherUsers = true
	return g
}

// forRescue also serves the route to an access.Rescuer, who needs it to regain a majority.
func (g grant) forRescue() grant {
	g.rescue = true
	return g
}

// gate returns the gate through which the callers of the route pass.
func (g *grant) gate(ordinary Gate) Gate {
	if g.rescue {
		return rescueGate{ordinary}
	}
	return ordinary
}

type rescueGate struct{ Gate }

func (g rescueGate) Identify(token []byte, from access.Origin, now int64) (*access.Caller, access.Verdict) {
	caller, verdict := g.Gate.Identify(token, from, now)
	if verdict == access.Rescuer {
		verdict = access.Admitted
	}
	return caller, verdict
}

func (g *grant) admitsAsLead(c *access.Caller) bool { return g.leads && c.IsLead() }

// checkRole returns an error unless the caller's role may use the route at the called address.
func (g *grant) checkRole(c *access.Caller, r *http.Request) error {
	if c.Role != access.Agent && isSelfService(r) {
		return errNotPersonal
	}
	isHolder := g.holder && c.Role == access.Agent && mux.Vars(r)["id"] == c.Key
	isSpender := g.otherUsers && c.IsOtherUser()
	if !c.May(g.right) && !g.admitsAsLead(c) && !isHolder && !isSpender {
		return lacks(c, g.right)
	}
	if r.Method == http.MethodGet || r.Method == http.MethodHead || g.right == access.Consume {
		return nil // The stop of a suspended person denies new calls, and permitReport checks the rest.
	}
	return PermitChange(c)
}

// checkScope returns an error unless the request stays within the caller's scope.
func (g *grant) checkScope(c *access.Caller, r *http.Request) error {
	if !c.Scoped() || g.admitsAsLead(c) {
		return nil
	}
	if g.scope == nil {
		return errUnscoped
	}
	return g.scope(c, r)
}
