package node

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/test/virtual"
)

// withLead creates the teams red and blue, and returns the keys of their administrator and of red's lead.
func withLead(g *gated) (admin string, lead wire.APIKey) {
	admin = g.key(foreign, access.TenantAdmin)
	g.expect(http.StatusOK, "POST", "/v1/lineup", `{"add":true,"keys":"added",
		"teams":[{"name":"red","budget":"100/month"},{"name":"blue","budget":"100/month"}],
		"members":[{"name":"ada","team":"red"},{"name":"bob","team":"red"},{"name":"ci-*","team":"red"},{"name":"eve","team":"blue"}]}`, admin, nil)
	var done wire.Changed
	g.expect(http.StatusOK, "PUT", "/v1/teams/red/members/ada", `{"new_key":true,"lead":true}`, admin, &done)
	return admin, *done.Key
}

func TestNoRouteTakesALeadBeyondTheTeam(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		g := newGated(t)
		g.furnish()
		_, lead := withLead(g)
		before := g.inventory()
		names := strings.NewReplacer("SHAREDKEY", g.keys[foreign+"/consumer"].ID, "SHAREDHOLD", g.hold)
		for route, a := range matrix {
			method, _, _ := strings.Cut(route, " ")
			status, text := g.call(method, names.Replace(a.path), names.Replace(a.body), lead.Key)
			asMember := has(a.may, access.Agent) && (a.scope == filtered || a.scope == nameless) && route != "GET /v1/kv"
			asMember = asMember && route != "POST /v1/hold-batch" // It spends, and a lead must not.
			refused := status == http.StatusForbidden || status == http.StatusNotFound
			asLead := slices.Contains([]string{"GET /v1/teams", "GET /v1/usage", "GET /v1/usage/summary"}, route)
			if want := !asMember && !asLead; refused != want || status >= 500 {
				t.Errorf("%s: %d, want refused %v\n%s", route, status, want, text)
			}
			if a.may != everybody && (strings.Contains(text, "blue") || strings.Contains(text, `"eve"`)) {
				t.Errorf("%s shows another team:\n%s", route, text)
			}
		}
		g.expect(http.StatusNotFound, "GET", "/v1/teams/blue", "", lead.Key, nil)
		for _, c := range [][3]string{
			{"PUT", "/v1/teams/red", `{"budget":"200/month"}`},
			{"PUT", "/v1/teams/red/members/red", `{"budget":"50/month"}`},
			{"PUT", "/v1/teams/red/members/bob", `{"budget":"101/month"}`},
			{"PUT", "/v1/teams/red/members/bob", `{"budget":"5/day","ignore_usage":true}`},
			{"PUT", "/v1/teams/red/members/bob", `{"models":[]}`},
			{"PUT", "/v1/teams/red/members/bob", `{"new_key":true,"lead":true}`},
			{"PUT", "/v1/teams/red/members/ci-*", `{"new_key":true}`},
			{"PUT", "/v1/teams/red/members/new", `{"budget":"101/month"}`},
			{"PUT", "/v1/teams/red/members/new", `{"new_key":true,"lead":true}`},
			{"PUT", "/v1/teams/red/members/new*", `{}`},
			{"PUT", "/v1/teams/blue/members/new", `{}`},
			{"GET", "/v1/usage?team=blue", ``},
			{"GET", "/v1/usage/summary?team=blue", ``},
			{"PUT", "/v1/teams/red/members/eve", `{}`},
			{"PUT", "/v1/teams/blue/members/eve", `{"new_key":true}`},
			{"PUT", "/v1/teams/blue/members/ada", `{}`},
			{"POST", "/v1/lineup", `{"teams":[{"name":"red","budget":"200/month"}],"members":[{"name":"bob"}]}`},
			{"POST", "/v1/lineup", `{"members":[{"name":"bob"},{"name":"eve"}],"keys":"replace"}`},
			{"POST", "/v1/lineup", `{"members":[{"name":"bob"}],"prune":true}`},
			{"POST", "/v1/lineup", `{"members":[{"name":"bob"}],"remove":["eve"]}`},
			{"POST", "/v1/budgets/top-ups", `{"id":"a","owner":"red","amount":1}`},
			{"POST", "/v1/agents/ada/reset", ``},
			{"POST", "/v1/agents/ada/consume", `{"tokens":1}`},
		} {
			g.expect(http.StatusForbidden, c[0], c[1], c[2], lead.Key, nil)
		}
		if after := g.inventory(); after != before {
			t.Errorf("the tenant had\n%s\nand has\n%s", before, after)
		}
		ofHolder := g.issue(foreign, wire.NewAPIKey{Role: string(access.TenantAdmin), Agents: "ada"})
		g.expect(http.StatusForbidden, "POST", "/v1/keys/"+lead.ID+"/rotate", "", ofHolder.Key, nil)
	})
}

func TestALeadManagesTheTeamWhileAMember(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		g := newGated(t)
		admin, lead := withLead(g)
		var first, second wire.Changed
		g.expect(http.StatusOK, "PUT", "/v1/teams/red/members/bob", `{"budget":"40/month","new_key":true}`, lead.Key, &first)
		g.expect(http.StatusOK, "POST", "/v1/lineup", `{"members":[{"name":"bob"}],"keys":"replace"}`, lead.Key, &second)
		g.expect(http.StatusUnauthorized, "GET", "/v1/whoami", "", first.Key.Key, nil)
		g.expect(http.StatusForbidden, "GET", "/v1/teams/red", "", second.Keys[0].Key, nil)

		g.expect(http.StatusOK, "PUT", "/v1/teams/green", `{"renamed_from":"red"}`, admin, nil)
		g.expect(http.StatusOK, "PUT", "/v1/teams/red", `{"budget":"1/month"}`, admin, nil)
		g.expect(http.StatusNotFound, "GET", "/v1/teams/red", "", lead.Key, nil)
		var team wire.Team
		g.expect(http.StatusOK, "GET", "/v1/teams/green", "", lead.Key, &team)
		if bob := team.Members[1]; bob.Budget != "40/month" || bob.Keys != 1 {
			t.Errorf("bob is %+v", bob)
		}

		g.expect(http.StatusOK, "POST", "/v1/lineup", `{"members":[{"name":"ada"}],"prune":true}`, admin, nil)
		g.expect(http.StatusForbidden, "POST", "/v1/lineup", `{"add":true,"members":[{"name":"bob"}]}`, lead.Key, nil)
		g.expect(http.StatusOK, "POST", "/v1/lineup", `{"members":[{"name":"bob"}],"prune":true}`, admin, nil)
		g.expect(http.StatusForbidden, "GET", "/v1/teams", "", lead.Key, nil)
		g.expect(http.StatusOK, "POST", "/v1/lineup", `{"add":true,"members":[{"name":"ada"}]}`, admin, nil)
		g.expect(http.StatusOK, "GET", "/v1/teams", "", lead.Key, nil)
		g.expect(http.StatusOK, "PUT", "/v1/teams/red/members/ada", `{}`, admin, nil)
		g.expect(http.StatusForbidden, "GET", "/v1/teams", "", lead.Key, nil)
	})
}

func TestALeadLiftsNoBudgetInATeamWithoutOne(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		g := newGated(t)
		admin := g.key(foreign, access.TenantAdmin)
		var done wire.Changed
		g.expect(http.StatusOK, "PUT", "/v1/teams/red", `{}`, admin, nil)
		g.expect(http.StatusOK, "PUT", "/v1/teams/red/members/ada", `{"budget":"1/day","new_key":true,"lead":true}`, admin, &done)
		g.expect(http.StatusForbidden, "PUT", "/v1/teams/red/members/ada", `{"budget":"9/day"}`, done.Key.Key, nil)
		g.expect(http.StatusForbidden, "PUT", "/v1/teams/red/members/new", `{"new_key":true}`, done.Key.Key, nil)
	})
}

func TestSuspendingALeadNamesTheKeysThatTheLeadHasMade(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		g := newGated(t)
		admin, lead := withLead(g)
		var made, done wire.Changed
		g.expect(http.StatusOK, "PUT", "/v1/teams/red/members/bob", `{"new_key":true}`, lead.Key, &made)
		g.expect(http.StatusForbidden, "POST", "/v1/lineup", `{"members":[{"name":"bob"}],"suspend":["eve"]}`, lead.Key, nil)
		g.expect(http.StatusOK, "POST", "/v1/lineup", `{"suspend":["ada"]}`, admin, &done)
		if len(done.Effects) != 1 || !strings.Contains(done.Effects[0].Text, made.Key.ID) {
			t.Errorf("the effects are %+v", done.Effects)
		}
		g.expect(http.StatusForbidden, "GET", "/v1/teams", "", lead.Key, nil)

		g.expect(http.StatusOK, "POST", "/v1/lineup", `{"suspend":["bob"]}`, admin, nil)
		var own wire.StopList
		var self wire.Agent
		g.expect(http.StatusOK, "GET", "/v1/stops?prefix=bob", "", made.Key.Key, &own)
		g.expect(http.StatusOK, "GET", "/v1/agents/bob", "", made.Key.Key, &self)
		if len(own.Stops) != 1 || own.Stops[0].RemovalAt == 0 || self.Stopped.RemovalAt == 0 {
			t.Errorf("bob sees %+v and %+v", own, self.Stopped)
		}
	})
}

func reportUsageOf(g *gated, key string, agents ...string) {
	for _, agent := range agents {
		g.expect(http.StatusOK, "POST", "/v1/usage", fmt.Sprintf(`{"event_id":%q,"agent":%[1]q,"model":"m","input_tokens":1}`, agent), key, nil)
	}
}

func TestALeadAddsOnlyUnusedNames(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		g := newGated(t)
		admin, lead := withLead(g)
		reportUsageOf(g, admin, "billed")
		g.expect(http.StatusOK, "POST", "/v1/agents/limited/consume", `{"tokens":1}`, admin, nil)
		g.issue(foreign, wire.NewAPIKey{Role: string(access.Agent), Agents: "bot-*"})
		g.expect(http.StatusOK, "DELETE", "/v1/teams/blue/members/eve", "", admin, nil)
		for _, name := range []string{"billed", "limited", "bot-1", "ci-1", "eve", "blue"} {
			g.expect(http.StatusForbidden, "PUT", "/v1/teams/red/members/"+name, `{"new_key":true}`, lead.Key, nil)
		}
		g.expect(http.StatusConflict, "PUT", "/v1/teams/red/members/Bob", `{}`, lead.Key, nil)
		var added, moved wire.Changed
		g.expect(http.StatusOK, "PUT", "/v1/teams/red/members/bill", `{"budget":"10/month","new_key":true}`, lead.Key, &added)
		var fresh wire.APIKey
		g.expect(http.StatusCreated, "POST", "/v1/keys/"+added.Key.ID+"/rotate", "", added.Key.Key, &fresh)
		g.expect(http.StatusOK, "POST", "/v1/lineup", `{"members":[{"name":"bill","team":"blue"}]}`, admin, &moved)
		if !strings.Contains(fmt.Sprint(moved.Effects), "ada has made the key "+fresh.ID) {
			t.Errorf("the effects of the move are %+v", moved.Effects)
		}
		g.expect(http.StatusOK, "POST", "/v1/lineup", `{"members":[{"name":"ada"}],"keys":"replace"}`, lead.Key, nil)
		g.expect(http.StatusOK, "GET", "/v1/teams", "", lead.Key, nil)
	})
}

func TestALeadSeesOnlyTheUsageOfTheTeam(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		g := newGated(t)
		admin, lead := withLead(g)
		reportUsageOf(g, admin, "ada", "auditor", "bob", "eve")
		for _, path := range []string{"", "?limit=1&after=ada", "?group_by=agent,team", "/summary"} {
			_, text := g.call("GET", "/v1/usage"+path, "", lead.Key)
			showsOthers := strings.Contains(text, "auditor") || strings.Contains(text, `"eve"`)
			if showsOthers || !strings.Contains(text, `"bob"`) {
				t.Errorf("%s: %s", path, text)
			}
		}
	})
}

func TestReplacingTheOwnKeyGainsNothing(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		g := newGated(t)
		admin, _ := withLead(g)
		keyOf := func(agents wire.Patterns) wire.APIKey {
			return g.issue(foreign, wire.NewAPIKey{Role: string(access.Agent), Agents: agents, KVPrefix: "own/", ExpiresInSeconds: 86400})
		}
		rotate := func(status int, key wire.APIKey, body string) (fresh wire.APIKey) {
			t.Helper()
			g.expect(status, "POST", "/v1/keys/"+key.ID+"/rotate", body, key.Key, &fresh)
			return fresh
		}
		leaked := keyOf("bob")
		rotate(http.StatusBadRequest, leaked, `{"grace_seconds":1}`)
		g.expect(http.StatusForbidden, "POST", "/v1/keys/"+keyOf("bob").ID+"/rotate", "", leaked.Key, nil)
		last := leaked
		for range 10 {
			last = rotate(http.StatusCreated, last, "")
		}
		if *last.ExpiresAt != *leaked.ExpiresAt || last.Agents != "bob" || last.KVPrefix != "own/" {
			t.Errorf("%+v has become %+v", leaked, last)
		}
		rotate(http.StatusUnauthorized, leaked, "")
		rotate(http.StatusConflict, last, "")
		g.expect(http.StatusNoContent, "DELETE", "/v1/keys/"+leaked.ID, "", admin, nil)
		g.expect(http.StatusUnauthorized, "GET", "/v1/whoami", "", last.Key, nil)

		inGrace := keyOf("eve")
		g.expect(http.StatusCreated, "POST", "/v1/keys/"+inGrace.ID+"/rotate", `{"grace_seconds":3600}`, admin, nil)
		if fresh := rotate(http.StatusCreated, inGrace, ""); *fresh.ExpiresAt >= *inGrace.ExpiresAt {
			t.Errorf("the new key outlasts the grace: %s", *fresh.ExpiresAt)
		}
		g.expect(http.StatusOK, "POST", "/v1/lineup", `{"suspend":["eve"]}`, admin, nil)
		for _, agents := range []wire.Patterns{"eve", "ci-*", "no-member"} {
			rotate(http.StatusForbidden, keyOf(agents), "")
		}
	})
}
