package policy

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/format/glob"
	"github.com/openclaw/clawd/ratelimit"
)

// Usage is stored by agent, but is reported by the team that the agent had at the time. Suppose
// that a member spends 30 in the team "search", moves to "ads" at 12:00, and spends 20 more. By the
// present policies alone, "ads" would get all 50. So each move records the affiliation that has
// ended, as a Past, and a Timeline derives the agent's stints from these records: the periods in
// which its teams stayed the same.
//
// The invariant is that an agent has exactly one stint at each instant, so that its usage counts
// for one team. Timeline turns the records of each policy into spans, which are its successive
// affiliations, and Stints finds for each instant the policy that matched the agent then.
//
// Two nodes can move a member at once. If A moves it from "search" to "ads" at 12:00, and B, which
// has not seen that, moves it to "sales" at 12:05, both record that "search" has ended. B's Move
// shows that it does not follow A's, so the timeline puts "ads" into the five minutes between
// them.
//
// A policy applies to the agent of its name, or to those that match its pattern, and its parent is
// their team. The identity of a policy is its GroupName, which a rename keeps. A deleted policy can
// be created again with the same identity.

// Affiliation is the part of a policy that decides the team of its agents. The zero value is that
// of a policy that does not exist. Match is its pattern, if it has one. Envoy marks a policy for
// the descriptors of Envoy, whose wildcards do not match a slash, and Alias is a second pattern of
// such a policy.
type Affiliation struct {
	Exists bool   `json:"exists,omitempty"`
	Match  string `json:"match,omitempty"`
	Parent string `json:"parent,omitempty"`
	Envoy  bool   `json:"envoy,omitempty"`
	Alias  string `json:"alias,omitempty"`
}

// AffiliationOf returns the affiliation of a policy, which is nil if it does not exist.
func AffiliationOf(p *ratelimit.Policy) Affiliation {
	if p == nil {
		return Affiliation{}
	}
	affiliation := Affiliation{Exists: true, Match: p.Match, Parent: p.Parent, Envoy: p.Envoy != nil}
	if affiliation.Envoy {
		affiliation.Alias = p.Envoy.Alias
	}
	return affiliation
}

// Prefix returns a text with which the names of all agents begin that a policy in this affiliation
// matches.
func (p Affiliation) Prefix(policy string) string {
	switch {
	case p.Alias != "":
		return ""
	case p.Match != "":
		return glob.Prefix(p.Match)
	}
	return policy
}

// Past states that a policy had an affiliation, or a name, until an instant. Only what has ended is
// recorded, so a policy without any record has always been where it is now. That is also the rule
// for the usage that earlier releases have stored.
type Past struct {
	Policy string `json:"policy"`
	Until  int64  `json:"until"` // unix ms
	Affiliation
	// RenamedTo is set if only the name has ended.
	RenamedTo string `json:"renamed_to,omitempty"`
	// Move is nil in the records of earlier releases.
	Move *Move `json:"move,omitempty"`
}

// Move is what a timeline needs to order a change among those that other nodes have made at the
// same time.
type Move struct {
	// The GroupNames of the policy, and of its parents before and after the move.
	ID           string      `json:"id"`
	ParentID     string      `json:"parent_id,omitempty"`
	NextParentID string      `json:"next_parent_id,omitempty"`
	Next         Affiliation `json:"next"`
	// Follows is the version of the last move that its node had seen, and Version is its own.
	Follows crdt.HLC `json:"follows"`
	Version crdt.HLC `json:"version"`
}

// LastMove returns the version of the last change of a policy's affiliation, by its GroupName.
func (s *Set) LastMove(tenant, id string) crdt.HLC {
	r := s.of(tenant).records[id]
	if r == nil {
		return 0
	}
	return latest(r.stamps.Created, r.stamps.Deleted, r.stamps.Parent, r.stamps.Kind).Version
}

// Stint is a period in which an agent had the same teams. It lasts until the next stint begins.
type Stint struct {
	From int64 // unix ms
	// Teams are the parent of the agent's policy and the policies above, by their present names.
	Teams []string
}

// Team returns the team that the agent belongs to directly, or "".
func (s *Stint) Team() string {
	if len(s.Teams) == 0 {
		return ""
	}
	return s.Teams[0]
}

// Stints are the stints of an agent in the order of time. There is at least one, and the last one
// is the present.
type Stints []Stint

// At returns the stint that has an instant.
func (s Stints) At(ms int64) *Stint {
	i := len(s) - 1
	for s[i].From > ms {
		i--
	}
	return &s[i]
}

// Include reports whether the agent has ever been in a team, or in one below it.
func (s Stints) Include(team string) bool {
	return slices.ContainsFunc(s, func(stint Stint) bool { return slices.Contains(stint.Teams, team) })
}

// Timeline answers which teams an agent had at any time. It is immutable.
type Timeline struct {
	spans    map[string][]span // by policy, in the order of time
	exact    map[string][]candidate
	patterns *glob.Table[candidate]
}

// span is an affiliation with its end.
type span struct {
	Affiliation
	until    int64
	parentID string // "" = unknown
}

// candidate is a policy that matches an agent while it has a certain pattern.
type candidate struct {
	policy string
	match  Affiliation // without the parent
}

// Timeline returns the timeline of a tenant from its present policies and its past, which must be
// in the order of Until. Each record becomes a span from the end of the policy's previous one, and
// the present affiliation lasts until math.MaxInt64, which is forever.
func (s *Set) Timeline(tenant string, past []Past) *Timeline {
	present := s.Policies(tenant)
	t := &Timeline{spans: make(map[string][]span, len(present)), exact: make(map[string][]candidate, len(present))}
	last := make(map[string]*Move) // by policy
	for _, p := range s.of(tenant).underPresentNames(past) {
		// A record says where the policy was, as its own node saw that. In the example at the top,
		// A's move has the version 5, and B's follows the version 3, so B had not seen it. B's
		// record then gets the affiliation that A's move has begun. The spans are "search" until
		// 12:00, "ads" until 12:05, and then the present affiliation.
		if before := last[p.Policy]; before != nil && p.Move != nil && p.Move.Follows < before.Version {
			p.Affiliation = before.Next // the node of this move had not seen the one before
			p.Move.ParentID = before.NextParentID
		}
		ended := span{Affiliation: p.Affiliation, until: p.Until}
		if p.Move != nil {
			ended.parentID = p.Move.ParentID
		}
		last[p.Policy] = p.Move
		t.spans[p.Policy] = append(t.spans[p.Policy], ended)
	}
	for i := range present {
		p := &present[i]
		t.spans[p.Name] = append(t.spans[p.Name], span{AffiliationOf(p), math.MaxInt64, idOf(s.of(tenant).byName[p.Parent].policy)})
	}
	// Each distinct way in which a policy has matched agents is one candidate. The parent plays no
	// part in matching, and is read from the span at the time in question.
	var entries []glob.Entry[candidate]
	for name, spans := range t.spans {
		var seen []Affiliation
		for _, one := range spans {
			one.Parent = ""
			if one.Exists && !slices.Contains(seen, one.Affiliation) {
				seen = append(seen, one.Affiliation)
				entries = t.index(entries, candidate{name, one.Affiliation})
			}
		}
	}
	for _, list := range t.exact {
		slices.SortFunc(list, func(a, b candidate) int { return strings.Compare(a.policy, b.policy) })
	}
	t.patterns = glob.NewTable(entries)
	return t
}

// underPresentNames returns the affiliations of the past, with the names that their policies and
// parents have now.
func (t *tenant) underPresentNames(past []Past) (affiliations []Past) {
	later := make(map[string]string)
	// present returns today's name of a policy that a record, made at until, calls name. Normally,
	// the identity gives it: "search" becomes "discovery" after a rename. A policy that is deleted
	// now keeps its last name.
	//
	// The identity is of no use if the record has none, or if the policy was deleted at until or
	// later and then created again, because the identity then belongs to the new policy. The
	// recorded renames give the name instead. The loop goes backwards, so later has the renames
	// that came after each record.
	present := func(name, id string, until int64) string {
		if r := t.records[id]; r != nil && (!r.exists() || r.stamps.Deleted.Version.WallMS() < until) {
			return cmp.Or(t.names[id], r.policy.Name)
		}
		return cmp.Or(later[name], name)
	}
	for _, p := range slices.Backward(past) {
		if p.RenamedTo != "" {
			// A rename records no identity, so only the later renames apply. After "a" to "b" and
			// "b" to "c", later maps both "a" and "b" to "c".
			later[p.Policy] = present(p.RenamedTo, "", 0)
			continue
		}
		var move Move
		if p.Move != nil {
			move = *p.Move
			move.Next.Parent = present(move.Next.Parent, move.NextParentID, p.Until)
			p.Move = &move
		}
		p.Policy = present(p.Policy, move.ID, p.Until)
		p.Parent = present(p.Parent, move.ParentID, p.Until)
		affiliations = append(affiliations, p)
	}
	slices.Reverse(affiliations)
	return affiliations
}

// index adds a candidate under its exact names, and returns entries with those of its patterns. A
// glob.Table keeps only one entry for an exact name, but different policies may have had that name
// at different times.
func (t *Timeline) index(entries []glob.Entry[candidate], c candidate) []glob.Entry[candidate] {
	addExact := func(name string) {
		name = glob.Composed(name)
		t.exact[name] = append(t.exact[name], c)
	}
	if c.match.Match == "" {
		addExact(c.policy)
	}
	for _, pattern := range []string{c.match.Match, c.match.Alias} {
		if glob.IsPattern(pattern) {
			entries = append(entries, glob.Entry[candidate]{Pattern: pattern, Path: c.match.Envoy, Name: c.policy, Value: c})
		} else if pattern != "" {
			addExact(pattern)
		}
	}
	return entries
}

// MayHaveMembers returns false if no agent whose name begins with a prefix has ever matched a
// policy with a parent.
func (t *Timeline) MayHaveMembers(prefix string) bool {
	prefix = glob.Composed(prefix)
	for name, spans := range t.spans {
		for _, s := range spans {
			other := glob.Composed(s.Prefix(name))
			if s.Parent != "" && (strings.HasPrefix(other, prefix) || strings.HasPrefix(prefix, other)) {
				return true
			}
		}
	}
	return false
}

// Stints returns the teams that an agent has had.
//
// Each round reads the teams at one instant, and goes on to the earliest end of the spans that it
// has read, including those of policies that did not match. No other span can change the result
// before then. In the example at the top, the rounds are at the beginning of time, 12:00 and 12:05.
func (t *Timeline) Stints(agent string) (stints Stints) {
	teamID := ""
	for at := int64(math.MinInt64); at != math.MaxInt64; {
		view := instant{Timeline: t, at: at, next: math.MaxInt64}
		teams := view.teams(agent)
		// A team may have the name of a deleted one for a while. A change of identity therefore
		// begins a stint even if the names stay the same. An empty identity is unknown, and proves
		// no change.
		isOtherTeam := teamID != "" && view.teamID != "" && view.teamID != teamID
		teamID = view.teamID
		if len(stints) == 0 || isOtherTeam || !slices.Equal(stints[len(stints)-1].Teams, teams) {
			stints = append(stints, Stint{at, teams})
		}
		at = view.next
	}
	return stints
}

// instant reads a timeline at one time, and finds the next time at which the answer can differ.
type instant struct {
	*Timeline
	at, next int64
	teamID   string // of the last policy that has matched
}

// span returns the affiliation of a policy at this instant, and lowers next to its end. After the
// last span of a deleted policy, the result is the zero span, which matches no agent.
func (v *instant) span(policy string) span {
	for _, s := range v.spans[policy] {
		if v.at < s.until {
			v.next = min(v.next, s.until)
			return s
		}
	}
	return span{}
}

// teams returns the agent's team and the teams above it. The bounds on the loop end a chain of
// parents that is too long or has a cycle.
func (v *instant) teams(agent string) (teams []string) {
	team := v.parentOf(agent)
	for team != "" && len(teams) < ratelimit.MaxChain && !slices.Contains(teams, team) {
		teams = append(teams, team)
		team = v.span(team).Parent
	}
	return teams
}

// parentOf returns the parent of the policy that matches an agent. Exact names go before patterns.
func (v *instant) parentOf(agent string) string {
	for _, c := range v.exact[glob.Composed(agent)] {
		if parent, ok := v.matches(c); ok {
			return parent
		}
	}
	for c := range v.patterns.All(agent) {
		if parent, ok := v.matches(c); ok {
			return parent
		}
	}
	return ""
}

// matches reports whether the policy of a candidate matched agents in that way at this instant, and
// returns the parent that it had then.
func (v *instant) matches(c candidate) (parent string, ok bool) {
	s := v.span(c.policy)
	parent, s.Parent = s.Parent, ""
	if s.Affiliation != c.match {
		return "", false
	}
	v.teamID = s.parentID
	return parent, true
}
