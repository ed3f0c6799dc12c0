package node

import (
	"net/http"
	"strings"
	"testing"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/access"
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
	t.Parallel()
	g := newGated(t)
	g.furnish()
	_, lead := withLead(g)
	before := g.inventory()
	names := strings.NewReplacer("SHAREDKEY", g.keys[foreign+"/consumer"].ID, "SHAREDHOLD", g.hold)
	for route, a := range matrix {
		method, _, _ := strings.Cut(route, " ")
		status, text := g.call(method, names.Replace(a.path), names.Replace(a.body), lead.Key)
		asMember := has(a.may, access.Agent) && (a.scope == filtered || a.scope == nameless) && route != "GET /v1/kv"
		refused := status == http.StatusForbidden || status == http.StatusNotFound
		if want := !asMember && route != "GET /v1/teams"; refused != want || status >= 500 {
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
		{"PUT", "/v1/teams/red/members/stranger", `{}`},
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
}

func TestALeadManagesTheTeamWhileAMember(t *testing.T) {
	t.Parallel()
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
}

func TestALeadLiftsNoBudgetInATeamWithoutOne(t *testing.T) {
	t.Parallel()
	g := newGated(t)
	admin := g.key(foreign, access.TenantAdmin)
	var done wire.Changed
	g.expect(http.StatusOK, "PUT", "/v1/teams/red", `{}`, admin, nil)
	g.expect(http.StatusOK, "PUT", "/v1/teams/red/members/ada", `{"budget":"1/day","new_key":true,"lead":true}`, admin, &done)
	g.expect(http.StatusForbidden, "PUT", "/v1/teams/red/members/ada", `{"budget":"9/day"}`, done.Key.Key, nil)
}

func TestSuspendingALeadNamesTheKeysThatTheLeadHasMade(t *testing.T) {
	t.Parallel()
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
}
