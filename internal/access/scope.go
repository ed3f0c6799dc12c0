package access

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/openclaw/clawd/internal/format/glob"
)

// Scope restricts a key to a part of its tenant. A key with a scope reaches only what the scope names. The zero value is the whole
// tenant.
type Scope struct {
	Agents   string `json:"agents,omitempty"`    // names and globs, one on each line
	KVPrefix string `json:"kv_prefix,omitempty"` // of the keys of the store
	// Leads is the lasting name of the team whose lead has the key. Agents is then the lead's name.
	Leads string `json:"leads,omitempty"`
}

// MaxScopePatterns bounds the patterns of a scope, because a call may try each of them.
const MaxScopePatterns = 32

// ReservedPrefix begins the keys of the store that only nodes write.
const ReservedPrefix = "clawd/"

// Patterns returns the names and globs of the agents.
func (s Scope) Patterns() []string {
	if s.Agents == "" {
		return nil
	}
	return strings.Split(s.Agents, "\n")
}

// Fits returns an error unless a key of the role can have the scope.
func (s Scope) Fits(r Role) error {
	switch {
	case r == Agent && s.Agents == "":
		return errors.New("is missing: a key of role agent must name its agents")
	case s != Scope{} && !r.Scopable():
		return fmt.Errorf("does not go with role %s: only tenant-admin, consumer, agent and read-only can have a scope", r)
	}
	return nil
}

// reach is a Scope, prepared for checks.
type reach struct {
	Scope
	patterns []pattern
}

type pattern struct {
	text, prefix string
	open         bool // text is prefix and one '*'
}

func (s Scope) compile() *reach {
	if s == (Scope{}) {
		return nil
	}
	r := &reach{Scope: s}
	for _, text := range s.Patterns() {
		text = glob.Composed(text)
		prefix := glob.Prefix(text)
		r.patterns = append(r.patterns, pattern{text, prefix, text[len(prefix):] == "*"})
	}
	return r
}

// Scoped reports whether the key has a scope. This and the following methods accept a nil caller, which may do everything.
func (c *Caller) Scoped() bool { return c != nil && c.reach != nil }

// Scope returns the scope of the key.
func (c *Caller) Scope() Scope {
	if !c.Scoped() {
		return Scope{}
	}
	return c.reach.Scope
}

// IsLead reports whether the key is that of a team's lead.
func (c *Caller) IsLead() bool { return c.Scope().Leads != "" }

// Administering returns the caller as the administrator of some agents, which must be at least one.
func (c *Caller) Administering(agents []string) *Caller {
	admin := *c
	admin.Role = TenantAdmin
	admin.reach = Scope{Agents: strings.Join(agents, "\n")}.compile()
	return &admin
}

// DefaultAgent returns the agent of a call that names none: usual if the scope includes it, else the first name of the scope, for which
// bot* counts as bot. If there is no such name, it returns usual.
func (c *Caller) DefaultAgent(usual string) string {
	if c.ReachesAgent(usual) {
		return usual
	}
	for _, p := range c.reach.patterns {
		if p.prefix != "" && c.ReachesAgent(p.prefix) {
			return p.prefix
		}
	}
	return usual
}

// ReachesAgent reports whether the scope includes an agent. It does not allocate for ASCII names.
func (c *Caller) ReachesAgent(name string) bool { return !c.Scoped() || c.reach.hasAgent(name) }

// hasAgent matches the composed spelling of the name, under which a node counts the agent. In any other spelling, an accent after the
// end of a prefix would lead to an agent outside the scope.
func (r *reach) hasAgent(name string) bool {
	for i := range r.patterns {
		p := &r.patterns[i]
		if name == p.text || p.open && strings.HasPrefix(name, p.prefix) && (name == p.prefix || name[len(p.prefix)] < utf8.RuneSelf) {
			return true
		}
	}
	name = glob.Composed(name)
	return slices.ContainsFunc(r.patterns, func(p pattern) bool { return glob.Match(p.text, name) })
}

// ReachesPattern reports whether the scope includes all agents that a glob matches.
func (c *Caller) ReachesPattern(inner string) bool {
	inner = glob.Composed(inner)
	return !c.Scoped() || slices.ContainsFunc(c.reach.patterns, func(p pattern) bool { return glob.Includes(p.text, inner) })
}

// ReachesKey reports whether the scope includes a key of the store, or all keys with a prefix.
func (c *Caller) ReachesKey(key string) bool {
	return !c.Scoped() || c.reach.KVPrefix != "" && strings.HasPrefix(key, c.reach.KVPrefix)
}

// Includes reports whether the caller reaches all that a key with the scope reaches.
func (c *Caller) Includes(s Scope) bool {
	if !c.Scoped() {
		return true
	}
	outside := func(p string) bool { return !c.ReachesPattern(p) }
	return s != Scope{} && !slices.ContainsFunc(s.Patterns(), outside) && (s.KVPrefix == "" || c.ReachesKey(s.KVPrefix))
}

// AgentPrefixes returns the prefixes to list in order to find the agents of the scope whose names begin with asked. They are
// sorted, and none begins with another.
func (c *Caller) AgentPrefixes(asked string) []string {
	if !c.Scoped() {
		return []string{asked}
	}
	var all, list []string
	for _, p := range c.reach.patterns {
		if prefix, ok := narrower(p.prefix, asked); ok {
			all = append(all, prefix)
		}
	}
	slices.Sort(all)
	for _, prefix := range all {
		if len(list) == 0 || !strings.HasPrefix(prefix, list[len(list)-1]) {
			list = append(list, prefix)
		}
	}
	return list
}

// KeyPrefix returns the prefix of the keys of the store that are in the scope and begin with asked. ok is false if there can be none.
func (c *Caller) KeyPrefix(asked string) (prefix string, ok bool) {
	if !c.Scoped() {
		return asked, true
	}
	prefix, ok = narrower(c.reach.KVPrefix, asked)
	return prefix, ok && c.reach.KVPrefix != ""
}

// narrower returns the longer of two prefixes, if it begins with the other.
func narrower(a, b string) (prefix string, ok bool) {
	if len(a) < len(b) {
		a, b = b, a
	}
	return a, strings.HasPrefix(a, b)
}

// Opener is who opened a hold. It decides who may end the hold: the agent whose call a sidecar meters must not.
type Opener uint8

// The openers.
const (
	ByCaller Opener = iota // a caller of the API, for itself
	ByStream               // a standalone sidecar, with its own key
	ByNode                 // the sidecar inside a node, which needs no key to end the hold
)

// Needs returns the right that a caller needs to settle or cancel the hold.
func (o Opener) Needs() Right {
	switch o {
	case ByCaller:
		return Consume
	case ByStream:
		return Adjust
	}
	return Manage
}
