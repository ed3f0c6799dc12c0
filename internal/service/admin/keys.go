package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/internal/feature/replica"
	"github.com/openclaw/clawd/internal/service/translate"
)

// Bounds of the keys, each of which is in the memory of every node. Ended keys give up their places to new ones.
const (
	defaultMaxTenantKeys = 10_000
	maxKeys              = 100_000
	reservedKeys         = 1_000 // beyond maxKeys, for cluster-wide roles
	// maxEndings bounds the revocations that outlive their keys, see CollectKeys.
	maxEndings = 200_000
)

// DeadKeysStay is the time for which an ended key is listed, unless a new key needs its place.
const DeadKeysStay = 30 * 24 * time.Hour

func keyRegister(name string) crdt.RegisterKey {
	return crdt.RegisterKey{Space: crdt.SpaceAPIKey, Name: name}
}

// CreateAPIKey implements api.AccessControl.
func (s *Admin) CreateAPIKey(ctx context.Context, by *access.Caller, k wire.NewAPIKey) (wire.APIKey, error) {
	r := access.KeyRecord{
		Role: access.Role(k.Role), Tenant: k.Tenant, Name: k.Name, By: by.Key, Created: s.node.Now().Wall,
		Scope: access.Scope{Agents: string(k.Agents), KVPrefix: k.KVPrefix},
	}
	if r.Tenant == "" {
		r.Tenant = by.Tenant.Name()
	}
	if k.ExpiresInSeconds > 0 {
		r.Expires = r.Created + k.ExpiresInSeconds*1000
	}
	if err := r.Scope.Fits(r.Role); err != nil {
		return wire.APIKey{}, api.Invalid("agents", "%v", err)
	}
	if err := s.confirmIssuer(ctx, by); err != nil {
		return wire.APIKey{}, err
	}
	if err := s.mayIssue(by, &r, 1); err != nil {
		return wire.APIKey{}, err
	}
	if s.node.Guard.Keyless() { // the first key ends all access without a key, even if the disk refuses it
		if err := s.node.Durably(ctx, s.replica.Node.RequestFlush(), nil); err != nil {
			return wire.APIKey{}, err
		}
	}
	if k.Budget == "" && k.Models == "" {
		return s.issue(ctx, r)
	}
	owns := s.mayOwnPolicy(&r)
	policy, err := s.putKeyLimits(ctx, by, &r, &k) // first, so that the key never exists without it
	if err != nil {
		return wire.APIKey{}, err
	}
	if owns {
		r.PolicyVersion = s.policyVersion(&r)
	}
	key, err := s.issue(ctx, r)
	key.Policy = policy
	return key, err
}

// mayIssue returns an error unless a caller may create count keys like r.
func (s *Admin) mayIssue(by *access.Caller, r *access.KeyRecord, count int) error {
	switch {
	case s.node.Guard.Keyless() && r.Role != access.Admin:
		return api.Invalid("role", "must be admin: this is the first key, and without an admin nobody could make another")
	case s.node.Guard.Keyless() && r.Expires != 0:
		return api.Invalid("expires_in_seconds", "must be 0: this is the first key, and after its expiry nobody could make another")
	case !by.Role.MayIssue(r.Role):
		return fmt.Errorf("%w: role %s may not make a key of role %s", api.ErrForbidden, by.Role, r.Role)
	case !by.Role.ClusterWide() && r.Tenant != by.Tenant.Name():
		return fmt.Errorf("%w: role %s makes keys of its own tenant only", api.ErrForbidden, by.Role)
	case !by.Includes(r.Scope):
		return fmt.Errorf("%w: a key with a scope creates only keys within that scope", api.ErrForbidden)
	}
	return s.mayStore(r, count)
}

// mayStore enforces the maximum number of keys.
func (s *Admin) mayStore(r *access.KeyRecord, count int) error {
	now := s.node.Now().Wall
	// CollectKeys never deletes an admin key, so one that has ended counts nowhere.
	all := slices.DeleteFunc(s.node.Guard.Keys(), func(k access.Key) bool { return k.Role == access.Admin && !k.Live(now) })
	total := maxKeys
	if r.Role.ClusterWide() {
		total += reservedKeys
	}
	own := slices.DeleteFunc(slices.Clone(all), func(k access.Key) bool { return k.Tenant != r.Tenant })
	forgotten, fits := s.makeRoom(own, s.MaxTenantKeys-count)
	if !fits {
		return fmt.Errorf("%w: the tenant would have more than %d live or recently revoked keys, which is the maximum: revoke some, or give keys an expiry",
			api.ErrConflict, s.MaxTenantKeys)
	}
	all = slices.DeleteFunc(all, func(k access.Key) bool { return forgotten[k.ID] })
	if _, fits := s.makeRoom(all, total-count); !fits {
		return fmt.Errorf("%w: the cluster would have more than %d live or recently revoked keys, which is the maximum: revoke some, or give keys an expiry",
			api.ErrConflict, total)
	}
	return nil
}

// makeRoom forgets the keys that ended first, until the others fit within a bound. If they cannot, nothing is forgotten.
func (s *Admin) makeRoom(keys []access.Key, bound int) (forgotten map[string]bool, fits bool) {
	excess := len(keys) - bound
	if excess <= 0 {
		return nil, true
	}
	now := s.node.Now().Wall
	roomForEndings := len(s.node.Guard.OrphanedEndings(now)) < maxEndings
	var ended []access.Key
	for _, k := range keys {
		leavesEnding := k.Revoked || k.Ends != k.Expires
		if !k.Live(now) && (roomForEndings || !leavesEnding) {
			ended = append(ended, k)
		}
	}
	if len(ended) < excess {
		return nil, false
	}
	slices.SortFunc(ended, func(a, b access.Key) int { return cmp.Compare(a.Ends, b.Ends) })
	forgotten = make(map[string]bool, excess)
	for _, k := range ended[:excess] {
		forgotten[k.ID] = true
	}
	s.forgetKeys(ended[:excess])
	return forgotten, true
}

// issue creates a secret for a record and stores the record.
func (s *Admin) issue(ctx context.Context, r access.KeyRecord) (wire.APIKey, error) {
	keys, err := s.issueAll(ctx, []access.KeyRecord{r})
	if err != nil {
		return wire.APIKey{}, err
	}
	return keys[0], nil
}

// issueAll is issue for any number of records.
func (s *Admin) issueAll(ctx context.Context, records []access.KeyRecord) ([]wire.APIKey, error) {
	keys := make([]wire.APIKey, len(records))
	registers := make([]replica.Setting, len(records))
	for i, r := range records {
		secret, err := access.NewSecret(s.node.Random)
		if err != nil {
			return nil, err
		}
		s.bindKey(&r)
		r.Hash = access.HashText(secret.Hash())
		registers[i] = replica.Setting{Key: keyRegister(secret.ID()), Value: r.Encode()}
		keys[i] = s.showKey(&access.Key{ID: secret.ID(), KeyRecord: r, Ends: r.Expires})
		keys[i].Key = secret.Reveal()
	}
	err := s.putKeys(ctx, registers)
	if err != nil {
		s.withdraw(keys...)
	}
	return keys, err
}

// withdraw deletes new admin keys whose secrets reach nobody. Such a key would permit the revocation
// of the last usable admin key.
func (s *Admin) withdraw(keys ...wire.APIKey) {
	for i := range keys {
		if access.Role(keys[i].Role) == access.Admin {
			s.forgetSetting(keys[i].ID)
		}
	}
}

// putKeys stores records or endings of keys, and waits for the disk.
func (s *Admin) putKeys(ctx context.Context, registers []replica.Setting) error {
	if len(registers) == 0 {
		return nil
	}
	wait, err := s.replica.Config.PutKeys(s.node.Now(), registers)
	return s.node.Durably(ctx, wait, err)
}

// sees reports whether a key is within the tenant and the scope of a caller.
func sees(by *access.Caller, k *access.Key) bool {
	return by.Role.ClusterWide() || k.Tenant == by.Tenant.Name() && by.Includes(k.Scope)
}

// reachableKey returns a key that the caller may change.
func (s *Admin) reachableKey(by *access.Caller, id string) (access.Key, error) {
	k, ok := s.node.Guard.Key(id)
	if !ok || !sees(by, &k) {
		return access.Key{}, fmt.Errorf("%w: no key with this id", api.ErrNotFound)
	}
	if !by.Role.MayIssue(k.Role) {
		return access.Key{}, fmt.Errorf("%w: role %s may not change a key of role %s", api.ErrForbidden, by.Role, k.Role)
	}
	return k, nil
}

// RotateAPIKey implements api.AccessControl.
func (s *Admin) RotateAPIKey(ctx context.Context, by *access.Caller, id string, grace time.Duration) (wire.APIKey, error) {
	if err := s.confirmIssuer(ctx, by); err != nil {
		return wire.APIKey{}, err
	}
	if by.Role == access.Agent && by.Key == id {
		return s.replaceOwnKey(ctx, by, grace)
	}
	old, err := s.reachableKey(by, id)
	if err != nil {
		return wire.APIKey{}, err
	}
	now := s.node.Now().Wall
	if old.Scope.Leads != "" && by.Scoped() {
		return wire.APIKey{}, fmt.Errorf("%w: the key of a lead reaches a whole team: rotate it with a key without a scope", api.ErrForbidden)
	}
	if !old.Live(now) {
		return wire.APIKey{}, fmt.Errorf("%w: the key has ended; make a new one", api.ErrConflict)
	}
	r := old.KeyRecord
	r.By, r.Created, r.Rotated, r.Expires = by.Key, now, id, old.Renewed(now)
	r.ByLead = ""
	if err := s.mayStore(&r, 1); err != nil {
		return wire.APIKey{}, err
	}
	fresh, err := s.issue(ctx, r)
	if err != nil {
		return wire.APIKey{}, err
	}
	ending := access.Ending{At: now + grace.Milliseconds(), By: by.Key}
	if old.Ends != 0 {
		ending.At = min(ending.At, old.Ends)
	}
	if err := s.endReplaced(ctx, &old, ending); err != nil {
		s.withdraw(fresh)
		return wire.APIKey{}, err
	}
	return fresh, nil
}

// endReplaced ends a rotated key. After an error, the key keeps its earlier end, because the caller
// does not learn the secret of its successor.
func (s *Admin) endReplaced(ctx context.Context, old *access.Key, ending access.Ending) error {
	name := old.ID + access.ReplacedSuffix
	_, wait, err := s.replica.Config.PutSetting(s.node.Now(), keyRegister(name), ending.Encode(), nil)
	err = s.node.Durably(ctx, wait, err)
	if err == nil {
		return nil
	}
	if old.Ends == old.Expires {
		s.forgetSetting(name)
		return err
	}
	ending.At = old.Ends // the grace of an earlier rotation
	_, _, failed := s.replica.Config.PutSetting(s.node.Now(), keyRegister(name), ending.Encode(), nil)
	return errors.Join(err, failed)
}

// RevokeAPIKey implements api.AccessControl.
func (s *Admin) RevokeAPIKey(ctx context.Context, by *access.Caller, id string) (name string, err error) {
	k, err := s.reachableKey(by, id)
	if err != nil {
		return "", err
	}
	now := s.node.Now().Wall
	successors := s.ownSuccessors(id)
	if k.Revoked {
		return k.Name, s.revokeAll(ctx, by, successors)
	}
	if s.node.Guard.IsLastAdmin(id, now) {
		return k.Name, fmt.Errorf("%w: it is the last admin key without an expiry; make another first, or rotate it", api.ErrConflict)
	}
	return k.Name, s.revokeAll(ctx, by, append(successors, k))
}

// revokeAll revokes keys that the caller may revoke.
func (s *Admin) revokeAll(ctx context.Context, by *access.Caller, keys []access.Key) error {
	registers := make([]replica.Setting, len(keys))
	for i := range keys {
		ending := access.Ending{At: s.node.Now().Wall, By: by.Key}
		registers[i] = replica.Setting{Key: keyRegister(keys[i].ID + access.RevokedSuffix), Value: ending.Encode()}
	}
	return s.putKeys(ctx, registers)
}

// APIKeys implements api.AccessControl.
func (s *Admin) APIKeys(_ context.Context, by *access.Caller, page api.Page) ([]wire.APIKey, bool, error) {
	keys := slices.DeleteFunc(s.node.Guard.Keys(), func(k access.Key) bool {
		return k.ID <= page.After || !sees(by, &k)
	})
	slices.SortFunc(keys, func(a, b access.Key) int { return cmp.Compare(a.ID, b.ID) })
	more := len(keys) > page.Limit
	keys = keys[:min(len(keys), page.Limit)]
	list := make([]wire.APIKey, len(keys))
	for i := range keys {
		list[i] = s.showKey(&keys[i])
	}
	return list, more, nil
}

func (s *Admin) showKey(k *access.Key) wire.APIKey {
	out := wire.APIKey{
		ID: k.ID, Prefix: access.PrefixOf(k.ID), Role: string(k.Role), Tenant: k.Tenant, Name: k.Name,
		State: wire.KeyLive, CreatedAt: translate.Time(k.Created), CreatedBy: k.By, Replaces: k.Rotated,
		Agents: wire.Patterns(k.Scope.Agents), KVPrefix: k.Scope.KVPrefix, Lead: k.Scope.Leads != "",
	}
	if k.Ends != 0 {
		ends := translate.Time(k.Ends)
		out.ExpiresAt = &ends
	}
	switch {
	case k.Revoked:
		out.State = wire.KeyRevoked
	case !k.Live(s.node.Now().Wall):
		out.State = wire.KeyExpired
	}
	return out
}

// CollectKeys deletes keys that ended long ago: first their records, and after the same time again their endings, so that a
// late record cannot restore a key. It keeps admin keys: without any key, a cluster would admit callers without one.
func (s *Admin) CollectKeys() {
	now := s.node.Now()
	long := now.Proven() - DeadKeysStay.Milliseconds()
	s.forgetKeys(slices.DeleteFunc(s.node.Guard.Keys(), func(k access.Key) bool {
		return k.Role == access.Admin || k.Live(now.Wall) || k.Ends >= long
	}))
	for _, name := range s.node.Guard.OrphanedEndings(long - DeadKeysStay.Milliseconds()) {
		s.forgetSetting(name)
	}
}

func (s *Admin) forgetSetting(name string) {
	if _, err := s.replica.Config.DeleteSetting(s.node.Now(), keyRegister(name)); err != nil {
		s.node.Logger.Warn("the record of an ended key was not forgotten", "name", name, "error", err)
	}
}
