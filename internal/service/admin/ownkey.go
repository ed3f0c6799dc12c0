package admin

import (
	"context"
	"fmt"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/internal/format/glob"
)

// A thief can replace a leaked key as well as its holder. A replacement therefore gains nothing: no
// time, no second key, and no escape from the revocation of the leaked key.

// maxOwnReplacements is how often a person can replace keys in a day. Each leaves a record.
const maxOwnReplacements = 10

func isOwnReplacement(k *access.Key) bool {
	return k.Role == access.Agent && k.Rotated != "" && k.By == k.Rotated
}

// replaceOwnKey revokes the caller's key, and returns one with the same scope and expiry.
func (s *Admin) replaceOwnKey(ctx context.Context, by *access.Caller, grace time.Duration) (wire.APIKey, error) {
	if grace != 0 {
		return wire.APIKey{}, api.Invalid("grace_seconds", "must be 0: your own key ends when you replace it")
	}
	s.replacingKey.Lock()
	defer s.replacingKey.Unlock()
	old, found := s.node.Guard.Key(by.Key)
	if !found || !old.Live(s.node.Now().Wall) {
		return wire.APIKey{}, api.ErrUnauthorized
	}
	if err := s.mayReplaceOwn(&old); err != nil {
		return wire.APIKey{}, err
	}
	r := old.KeyRecord
	r.By = old.ID
	r.Rotated = old.ID
	r.Created = s.node.Now().Wall
	r.Expires = old.Ends // After an administrator's rotation, that is the end of the grace.
	r.ByLead = s.leadBehind(&old)
	if err := s.mayStore(&r, 1); err != nil {
		return wire.APIKey{}, err
	}
	fresh, err := s.issue(ctx, r)
	if err != nil {
		return wire.APIKey{}, err
	}
	return fresh, s.revokeAll(ctx, by, []access.Key{old})
}

func (s *Admin) mayReplaceOwn(old *access.Key) error {
	name := old.Scope.Agents
	holder, _ := storedMember(s.replica.Buckets.Policies(), old.Tenant, name)
	if holder.Parent == "" || glob.IsPattern(name) {
		return fmt.Errorf("%w: only a person in a team can replace the own key: ask an administrator", api.ErrForbidden)
	}
	if s.replica.Buckets.Stops.Of(old.Tenant, name) != nil {
		return fmt.Errorf("%w: %s is stopped or suspended: ask an administrator", api.ErrForbidden, name)
	}
	yesterday := s.node.Now().Wall - (24 * time.Hour).Milliseconds()
	replacements := 0
	for _, k := range s.node.Guard.Keys() {
		isOfHolder := k.Tenant == old.Tenant && k.Scope.Agents == name
		if isOfHolder && isOwnReplacement(&k) && k.Created > yesterday {
			replacements++
		}
	}
	if replacements >= maxOwnReplacements {
		return fmt.Errorf("%w: %s has replaced %d keys within a day: ask the team's lead or an administrator", api.ErrConflict, name, replacements)
	}
	return nil
}

// ownSuccessors returns the live keys that the holder of a key has made from it.
func (s *Admin) ownSuccessors(id string) (live []access.Key) {
	next := make(map[string][]access.Key)
	for _, k := range s.node.Guard.Keys() {
		if isOwnReplacement(&k) {
			next[k.Rotated] = append(next[k.Rotated], k)
		}
	}
	for queue := []string{id}; len(queue) > 0; queue = queue[1:] {
		for _, k := range next[queue[0]] {
			queue = append(queue, k.ID)
			if k.Live(s.node.Now().Wall) {
				live = append(live, k)
			}
		}
		delete(next, queue[0])
	}
	return live
}
