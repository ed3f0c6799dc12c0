package api

import (
	"cmp"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/access"
)

// maxGrace is the longest time for which a rotated key stays valid, in seconds.
const maxGrace = 30 * 24 * 3600

// errNotOwner rejects the creation of the first key by other users of the machine, because its holder is the administrator.
var errNotOwner = fmt.Errorf("%w: only the user that runs the node may create the first API key; as that user, run "+
	"'clawd key create --role admin', or open the console at the address that 'clawd key link' prints", ErrForbidden)

// apiKeys serves /v1/keys.
type apiKeys struct{ AccessControl }

func (k apiKeys) routes(keeper OnceKeeper) []route {
	rotate := once(keeper, maxJSONBody, k.rotate)
	return []route{
		{http.MethodGet, "/v1/keys", needs(access.Issue).scoped(byHandler), synced, k.list},
		{http.MethodPost, "/v1/keys", needs(access.Issue).scoped(byHandler), synced, once(keeper, maxJSONBody, k.create)},
		{http.MethodPost, "/v1/keys/{id}/rotate", needs(access.Issue).scoped(byHandler).orHolder().atGateway(), synced, rotate},
		{http.MethodDelete, "/v1/keys/{id}", needs(access.Issue).scoped(byHandler), synced, k.revoke},
	}
}

// create answers POST /v1/keys.
func (k apiKeys) create(w http.ResponseWriter, r *http.Request) error {
	by := callerOf(w)
	if by != nil && by.Key == "" && !by.Owner {
		return errNotOwner
	}
	body, err := readRequest[wire.NewAPIKey](w, r, maxJSONBody)
	if err != nil {
		return err
	}
	if err := checkNewKey(&body); err != nil {
		return err
	}
	detail := describeKey(&body)
	auditAs(w, "", detail)
	key, err := k.CreateAPIKey(r.Context(), by, body)
	if err != nil {
		return err
	}
	auditAs(w, key.ID, detail)
	writeSecret(w, key)
	return nil
}

func checkNewKey(k *wire.NewAPIKey) error {
	if !access.Role(k.Role).Known() {
		return Invalid("role", "must be one of %v", access.Roles)
	}
	if k.ExpiresInSeconds < 0 || k.ExpiresInSeconds > maxTTL {
		return Invalid("expires_in_seconds", "must be a whole number from 1 to %d, or 0 for a key that does not expire", int64(maxTTL))
	}
	return cmp.Or(
		checkPrefix("tenant", k.Tenant, MaxNameBytes), checkNoSecret("tenant", k.Tenant),
		checkPrefix("name", k.Name, MaxNameBytes), checkNoSecret("name", k.Name),
		checkPrefix("budget", k.Budget, maxAuditText), checkScope(k),
	)
}

func checkScope(k *wire.NewAPIKey) error {
	scope := access.Scope{Agents: string(k.Agents), KVPrefix: k.KVPrefix}
	if err := scope.Fits(access.Role(k.Role)); err != nil {
		if k.Agents == "" && k.Role != string(access.Agent) {
			return Invalid("kv_prefix", "%v", err)
		}
		return Invalid("agents", "%v", err)
	}
	patterns := scope.Patterns()
	if len(patterns) > access.MaxScopePatterns {
		return Invalid("agents", "has %d elements, at most %d: use a pattern such as bot-*", len(patterns), access.MaxScopePatterns)
	}
	for i, pattern := range patterns {
		if err := checkNewName(fmt.Sprintf("agents[%d]", i), pattern, MaxNameBytes); err != nil {
			return err
		}
	}
	if strings.Contains(k.KVPrefix, "*") {
		return Invalid("kv_prefix", "is a prefix, not a pattern: omit the *")
	}
	return cmp.Or(checkPrefix("kv_prefix", k.KVPrefix, wire.MaxKeyBytes), checkNoSecret("kv_prefix", k.KVPrefix))
}

// namedDetail puts the name of a key before the detail of an audit entry, so that a search for the name finds the entry.
func namedDetail(name, detail string) string {
	if name == "" {
		return detail
	}
	return strings.TrimSuffix("name "+name+", "+detail, ", ")
}

// describeKey returns the rights of a new key for the audit log.
func describeKey(k *wire.NewAPIKey) string {
	detail := namedDetail(k.Name, "role "+k.Role)
	if k.Tenant != "" {
		detail += ", tenant " + k.Tenant
	}
	if k.Agents != "" {
		detail += ", agents " + strings.Join(k.Agents.List(), " ")
	}
	if k.KVPrefix != "" {
		detail += ", store " + k.KVPrefix
	}
	if k.Budget != "" {
		detail += ", budget " + k.Budget
	}
	return detail
}

// rotate answers POST /v1/keys/{id}/rotate.
func (k apiKeys) rotate(w http.ResponseWriter, r *http.Request) error {
	id, err := keyID(r)
	if err != nil {
		return err
	}
	if _, err := query(r); err != nil {
		return err
	}
	var body wire.RotateAPIKey
	if err := readJSON(w, r, maxJSONBody, &body, true); err != nil {
		return err
	}
	if body.GraceSeconds < 0 || body.GraceSeconds > maxGrace {
		return Invalid("grace_seconds", "must be a whole number from 0 to %d", maxGrace)
	}
	key, err := k.RotateAPIKey(r.Context(), callerOf(w), id, time.Duration(body.GraceSeconds)*time.Second)
	if err != nil {
		return err
	}
	auditAs(w, id, namedDetail(key.Name, "replaced by "+key.ID))
	writeSecret(w, key)
	return nil
}

// writeSecret responds with a new key, which must not be cached.
func writeSecret(w http.ResponseWriter, key wire.APIKey) {
	w.Header().Set("Cache-Control", noStore)
	writeJSON(w, http.StatusCreated, key)
}

// revoke answers DELETE /v1/keys/{id}.
func (k apiKeys) revoke(w http.ResponseWriter, r *http.Request) error {
	id, err := keyID(r)
	if err != nil {
		return err
	}
	if err := nothingElse(w, r); err != nil {
		return err
	}
	name, err := k.RevokeAPIKey(r.Context(), callerOf(w), id)
	auditAs(w, id, namedDetail(name, ""))
	return noContent(w, err)
}

// list answers GET /v1/keys.
func (k apiKeys) list(w http.ResponseWriter, r *http.Request) error {
	p, err := askedPage(w, r, "after", "limit")
	if err != nil {
		return err
	}
	list, more, err := k.APIKeys(r.Context(), callerOf(w), p)
	if err != nil {
		return err
	}
	answer := wire.APIKeyList{Keys: orEmpty(list)}
	if more {
		answer.Next = list[len(list)-1].ID
	}
	writeJSON(w, http.StatusOK, answer)
	return nil
}

func keyID(r *http.Request) (string, error) {
	id, err := pathName(r, "id", MaxNameBytes)
	if err != nil {
		return "", err
	}
	if secret, err := access.ParseSecret(id); err == nil { // who revokes a leaked key has the whole key at hand
		id = secret.ID()
	}
	if !access.ValidID(id) {
		return "", Invalid("id", "must be the 16 hex digits between ock_ and the secret")
	}
	return id, nil
}
