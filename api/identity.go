package api

import (
	"net/http"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/access"
)

// serveIdentity answers GET /v1/whoami with the tenant, role and rights of the caller.
func (o Options) serveIdentity(w http.ResponseWriter, r *http.Request) error {
	if _, err := query(r); err != nil {
		return err
	}
	w.Header().Set("Cache-Control", "no-store")
	identity := identityOf(callerOf(w))
	identity.Contact = o.Sidecar.Contact
	writeJSON(w, http.StatusOK, identity)
	return nil
}

func identityOf(c *access.Caller) wire.Identity {
	if c == nil { // without a gate, every caller has all rights
		return wire.Identity{Tenant: DefaultTenant, Role: string(access.Admin), Rights: rightsOf(access.Admin.May)}
	}
	return wire.Identity{
		Tenant: c.Tenant.Name(), Role: string(c.Role), Key: c.Key, Rights: rightsOf(c.May),
		Agents: wire.Patterns(c.Scope().Agents), KVPrefix: c.Scope().KVPrefix, Lead: c.IsLead(),
	}
}

func rightsOf(may func(access.Right) bool) []string {
	names := []string{}
	for _, r := range access.Rights {
		if may(r) {
			names = append(names, r.String())
		}
	}
	return names
}
