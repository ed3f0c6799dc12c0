package node

import (
	secure "crypto/rand"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/test/virtual"
)

// operator makes changes, each under a request ID of its own.
type operator struct {
	edgeCaller
	changes int
}

func (o *operator) nextID() string {
	time.Sleep(5 * time.Millisecond) // of the bubble
	o.changes++
	return fmt.Sprint("change-", o.changes)
}

// change makes some requests as one change, and returns its ID.
func (o *operator) change(n *Node, requests ...string) string {
	o.t.Helper()
	id := o.nextID()
	for _, request := range requests {
		if status, body := o.send(n.HTTPAddr(), request, "X-Request-Id", id); status >= 300 {
			o.t.Fatalf("%s: %d %s", request, status, body)
		}
	}
	return id
}

// undo expects a status, and some texts in the answer.
func (o *operator) undo(status int, n *Node, id string, texts ...string) {
	o.t.Helper()
	time.Sleep(300 * time.Millisecond) // of the bubble; the change reaches all nodes
	body := o.want(status, n, "POST /v1/audit/"+id+"/undo")
	for _, text := range texts {
		if !strings.Contains(body, text) {
			o.t.Errorf("the undo of %s lacks %q: %s", id, text, body)
		}
	}
	time.Sleep(300 * time.Millisecond) // of the bubble
}

func (o *operator) expect(n *Node, request, text string) {
	o.t.Helper()
	if body := o.want(http.StatusOK, n, request); !strings.Contains(body, text) {
		o.t.Errorf("%s lacks %q: %s", request, text, body)
	}
}

func decoded[T any](t *testing.T, body string) (value T) {
	t.Helper()
	if err := json.Unmarshal([]byte(body), &value); err != nil {
		t.Fatal(err, body)
	}
	return value
}

// withKey returns an operator with a new API key.
func (o *operator) withKey(n *Node, settings string) *operator {
	key := decoded[wire.APIKey](o.t, o.want(http.StatusCreated, n, "POST /v1/keys "+settings)).Key
	return &operator{edgeCaller: edgeCaller{t: o.t, key: key}, changes: o.changes + 1000}
}

func openWithAdmin(t *testing.T) (*Node, *operator) {
	options := peered(t, "a")
	options.AdminKeyFile = t.TempDir() + "/admin"
	key, err := access.NewSecret(secure.Reader)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(options.AdminKeyFile, []byte(key.Reveal()), 0o600); err != nil {
		t.Fatal(err)
	}
	return openReady(t, options), &operator{edgeCaller: edgeCaller{t: t, key: key.Reveal()}}
}

var undoAgents = []string{"c:1", "c:2", "ada", "bob"}

// everything returns the objects of a tenant, and what is left of each budget of undoAgents.
func (o *operator) everything(n *Node) string {
	var all []string
	for _, list := range []string{"policies", "pools", "assignments"} {
		all = append(all, o.want(http.StatusOK, n, "GET /v1/"+list))
	}
	price := decoded[wire.Price](o.t, o.want(http.StatusOK, n, "GET /v1/prices/m"))
	all = append(all, fmt.Sprint(price.InputPerMillion))
	for _, agent := range undoAgents {
		for _, l := range decoded[wire.Agent](o.t, o.want(http.StatusOK, n, "GET /v1/agents/"+agent)).Limits {
			all = append(all, fmt.Sprintf("%s has %v of %v in %s/%s", agent, l.Remaining, l.Limit, l.Policy, l.Name))
		}
	}
	return strings.Join(all, "\n")
}

// drawChange returns a request that the node may also refuse.
func drawChange(r *rand.Rand) string {
	one := func(choices ...string) string { return choices[r.IntN(len(choices))] }
	limits := fmt.Sprintf(`"limits":[{"name":%q,"capacity":%d,"window":{"unit":%q}%s},{"name":%q,"capacity":%d,"prepaid":true}]`,
		one("a", "b", "c"), 1000+r.IntN(1000), one("month", "month", "day", "week"), one("", "", `,"rollover":100`), one("x", "y"), 500+r.IntN(500))
	team, agent := one("red", "blue"), one("c:1", "c:2")
	return one(
		fmt.Sprintf(`PUT /v1/policies/free {"match":%q,%s}`, one("c:*", "c:*", "c-*"), limits),
		`PUT /v1/policies/pro {`+limits+`}`,
		"DELETE /v1/policies/"+one("free", "pro"),
		fmt.Sprintf(`PUT /v1/agents/%s/policy {"policy":%q,"month_start":%d}`, agent, one("pro", "pro", "free"), r.IntN(2)*15),
		"DELETE /v1/agents/"+agent+"/policy",
		fmt.Sprintf(`PUT /v1/teams/%s {"budget":"tokens=%d/%s"}`, team, 1000+r.IntN(1000), one("month", "day")),
		fmt.Sprintf(`PUT /v1/teams/%s {"renamed_from":%q}`, one("red", "blue", "green"), one("red", "blue", "green")),
		fmt.Sprintf(`PUT /v1/teams/%s/members/%s {"budget":"tokens=%d/month"}`, team, one("ada", "bob"), 500+r.IntN(500)),
		"DELETE /v1/teams/"+team+"/members/"+one("ada", "bob"),
		"DELETE /v1/teams/"+one("red", "blue", "green"),
		fmt.Sprintf(`PUT /v1/pools/p {"capacity_per_second":%d}`, 1+r.IntN(100)),
		"DELETE /v1/pools/p",
		fmt.Sprintf(`PUT /v1/prices/m {"currency":"USD","input_per_million":"%d"}`, 1+r.IntN(100)),
		fmt.Sprintf(`POST /v1/prices/m/corrections {"reason":"typo","input_per_million":"%d"}`, 101+r.IntN(100)),
	)
}

// These seeds have found faults: in undone corrections, in changes that create and assign a policy, in
// renames, and in the sums of assigned agents.
func TestUndoRestoresPricesAndMixedChanges(t *testing.T) { checkUndoRestores(t, 1, 24) }
func TestUndoRestoresRenamedTeams(t *testing.T)          { checkUndoRestores(t, 2, 8) }
func TestUndoRestoresUsageAndCredit(t *testing.T)        { checkUndoRestores(t, 5, 60) }

// checkUndoRestores compares objects, usage and credit before a change and after its undo.
// Each round makes a history with usage and credit, then some mistakes on two nodes, and undoes the
// mistakes on a third one, the last first.
func checkUndoRestores(t *testing.T, seed uint64, rounds int) {
	virtual.Test(t, func(t *testing.T) {
		a := openReady(t, peered(t, "a"))
		b, c := openReady(t, peered(t, "b", a)), openReady(t, peered(t, "c", a))
		o := &operator{edgeCaller: edgeCaller{t: t}}
		o.change(a, `PUT /v1/prices/m {"currency":"USD","input_per_million":"1"}`)
		r := rand.New(rand.NewPCG(seed, 2))
		var history []string
		// try reports whether a drawn change has changed an object.
		try := func(n *Node, id string) bool {
			request := drawChange(r)
			status, _ := o.send(n.HTTPAddr(), request, "X-Request-Id", id)
			history = append(history, fmt.Sprint(id, " ", status, " ", request))
			time.Sleep(200 * time.Millisecond) // of the bubble
			return strings.Contains(o.want(http.StatusOK, n, "GET /v1/audit?request="+id), `"kind"`)
		}
		undone := 0
		for round := range rounds {
			try(a, o.nextID())
			try(b, o.nextID())
			for _, agent := range undoAgents {
				o.send(a.HTTPAddr(), "POST /v1/agents/"+agent+"/consume?tokens=3")
			}
			o.send(a.HTTPAddr(), `POST /v1/budgets/top-ups {"owner":"c:1","name":"x","amount":7}`)
			time.Sleep(300 * time.Millisecond) // of the bubble
			var ids, states []string
			for range 3 {
				id, before := o.nextID(), o.everything(c)
				changed := try(a, id)
				if try(b, id) || changed {
					ids, states = append(ids, id), append(states, before)
				}
			}
			for i, id := range slices.Backward(ids) {
				status, body := o.send(c.HTTPAddr(), "POST /v1/audit/"+id+"/undo")
				time.Sleep(300 * time.Millisecond) // of the bubble
				if got := o.everything(a); status != http.StatusOK || got != states[i] {
					t.Fatalf("round %d: after\n%s\nthe undo of %s answers %d %s\nand leaves\n%s\ninstead of\n%s",
						round, strings.Join(history[len(history)-8:], "\n"), id, status, body, got, states[i])
				}
				undone++
			}
		}
		if undone < rounds {
			t.Errorf("only %d changes were undone", undone)
		}
	})
}

func TestUndoRefusesWhatHasChangedSince(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		n, o := openReady(t, peered(t, "a")), &operator{edgeCaller: edgeCaller{t: t}}
		o.change(n, `PUT /v1/policies/pro {"limits":[{"name":"m","capacity":9,"window":{"unit":"month"}}]}`)
		o.change(n, `PUT /v1/prices/m {"currency":"USD","input_per_million":"1"}`)
		for _, form := range []string{
			`PUT /v1/policies/p {"capacity":%d,"refill_rate":1,"interval_seconds":1}`,
			`PUT /v1/pools/p {"capacity_per_second":%d}`,
			`PUT /v1/prices/m {"currency":"USD","input_per_million":"%d"}`,
			`PUT /v1/agents/c/policy {"policy":"pro","limits":{"m":%d}}`,
		} {
			first := o.change(n, `PUT /v1/pools/other {"capacity_per_second":1}`, fmt.Sprintf(form, 8))
			second := o.change(n, fmt.Sprintf(form, 20))
			o.undo(http.StatusConflict, n, first, "has changed since", "clawd audit --search")
			o.want(http.StatusOK, n, "GET /v1/pools/other")
			o.undo(http.StatusOK, n, second)
			o.undo(http.StatusOK, n, first)
			o.want(http.StatusNotFound, n, "GET /v1/pools/other")
			o.undo(http.StatusOK, n, first, `"objects":[]`)
		}
		o.undo(http.StatusNotFound, n, "unknown", "clawd audit")
	})
}

func TestUndoNamesWhatStays(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		n, o := openWithAdmin(t)

		first := o.change(n, `PUT /v1/prices/m {"currency":"USD","input_per_million":"3"}`)
		o.undo(http.StatusConflict, n, first, "had no price before", "clawd price correct m --from")
		wrong := o.change(n, `PUT /v1/prices/m {"currency":"USD","input_per_million":"3000"}`)
		o.change(n, `POST /v1/usage {"event_id":"1","agent":"ada","model":"m","input_tokens":1000000}`)
		o.undo(http.StatusOK, n, wrong, "already billed stays at $3000.00", "clawd price correct m --from")
		coming := o.change(n, `PUT /v1/prices/m {"currency":"USD","input_per_million":"77","effective_from":"2100-01-01T00:00:00Z"}`)
		o.undo(http.StatusOK, n, o.change(n, "DELETE /v1/prices/m"), "created price m")
		o.undo(http.StatusOK, n, coming, "removed price m")
		o.expect(n, "GET /v1/prices/m?at=2101-01-01T00:00:00Z", `"input_per_million":"3"`)

		o.change(n, `PUT /v1/teams/red {"budget":"10/month"}`, `PUT /v1/teams/red/members/ada {"new_key":true}`)
		o.undo(http.StatusOK, n, o.change(n, "DELETE /v1/teams/red/members/ada"), "added ada", "stays revoked", "clawd team key")
		o.undo(http.StatusOK, n, o.change(n, `PUT /v1/teams/red/members/bob {"new_key":true}`), "The API key of bob is revoked")
		added := o.change(n, "PUT /v1/teams/red/members/cy {}")
		o.change(n, `PUT /v1/teams/red/members/cy {"new_key":true}`)
		o.undo(http.StatusConflict, n, added, "has received the API key")
		pruned := o.change(n, `POST /v1/lineup {"prune":true,"members":[{"name":"cy"}]}`)
		o.want(http.StatusTooManyRequests, n, "POST /v1/agents/ada/consume")
		o.undo(http.StatusOK, n, pruned, "resumed ada")
		o.want(http.StatusOK, n, "POST /v1/agents/ada/consume")

		o.undo(http.StatusConflict, n, o.change(n, "DELETE /v1/agents/ada"), "clawd budget top-up")
		o.undo(http.StatusConflict, n, o.change(n, `PUT /v1/teams/red {"budget":"10/month"}`), "has changed nothing")
		n.auditor.Record(wire.AuditEntry{Action: "DELETE /v1/policies/{name}", Result: wire.AuditDone, RequestID: "old"})
		o.undo(http.StatusConflict, n, "old", "0.9.0", "clawd apply")

		// The API refuses such a pattern, but earlier releases have stored it.
		leak := wire.Policy{Name: "leak", Match: o.key, Capacity: 1, RefillRate: ratelimit.Whole(1), IntervalSeconds: ratelimit.Whole(1)}
		if _, err := n.public().PutPolicy(t.Context(), api.DefaultTenant, leak, api.Condition{}); err != nil {
			t.Fatal(err)
		}
		o.undo(http.StatusConflict, n, o.change(n, "DELETE /v1/policies/leak"), "contained an API key")
		if log := o.want(http.StatusOK, n, "GET /v1/audit"); strings.Contains(log, o.key) {
			t.Error("the audit log has a secret")
		}
	})
}

func TestUndoStaysWithinTheRightsOfItsCaller(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		n, admin := openWithAdmin(t)
		acme := admin.withKey(n, `{"role":"tenant-admin","tenant":"acme"}`)
		const pool = `PUT /v1/pools/p {"capacity_per_second":5}`
		ofAdmin, ofAcme := admin.change(n, pool), acme.change(n, pool)
		acme.undo(http.StatusNotFound, n, ofAdmin)
		admin.undo(http.StatusForbidden, n, ofAcme, "key of that tenant")
		admin.withKey(n, `{"role":"tenant-admin","tenant":"acme","agents":["x*"]}`).undo(http.StatusForbidden, n, ofAcme)
		acme.undo(http.StatusOK, n, ofAcme)
		acme.want(http.StatusNotFound, n, "GET /v1/pools/p")
		admin.want(http.StatusOK, n, "GET /v1/pools/p")

		// Removing the member would revoke a key, which the role operator may not do.
		added := admin.change(n, "PUT /v1/teams/red {}", `PUT /v1/teams/red/members/ada {"new_key":true}`)
		admin.withKey(n, `{"role":"operator"}`).undo(http.StatusForbidden, n, added)
		admin.want(http.StatusOK, n, "GET /v1/policies/ada")
	})
}

func TestAPreviewCountsTheActiveAgentsOfAllNodes(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		a := openReady(t, peered(t, "a"))
		b, o := openReady(t, peered(t, "b", a)), &operator{edgeCaller: edgeCaller{t: t}}
		free := func(match, limits string) string { return fmt.Sprintf(`{"name":"free","match":%q,%s}`, match, limits) }
		rate := func(tokens int) string {
			return fmt.Sprintf(`"capacity":%d,"refill_rate":%[1]d,"interval_seconds":60`, tokens)
		}
		preview := func(policy, text string) {
			t.Helper()
			o.expect(b, `POST /v1/effects {"put":[`+policy+`]}`, text)
		}
		o.change(a, "PUT /v1/policies/free "+free("c:*", rate(6000)))
		o.change(a, "POST /v1/agents/c:busy/consume?tokens=50", "POST /v1/agents/c:calm/consume", "POST /v1/agents/other/consume?tokens=50")
		time.Sleep(15 * time.Second) // of the bubble; the buckets are full again

		preview(free("c:*", rate(1)), "2 agents that were active in the last hour get other limits under the policy free. "+
			"At their recent use, 1 would be denied, such as c:busy.")
		preview(free("c:*", rate(1000)), "none would be denied")
		preview(free("c:*", rate(0)), "2 would be denied")
		preview(free("c:*", `"limits":[{"name":"r","unit":"requests","capacity":1,"refill_rate":1,"interval_seconds":60}]`), "For 2 of them, the node cannot tell")
		preview(free("c:*", rate(6000)), `"effects":[]`)
		preview(free("c-*", rate(6000)), "get the policy default (")
		o.change(b, "PUT /v1/policies/free "+free("c-*", rate(6000)))
		preview(free("c:*", rate(6000)), "get the policy free (")

		budget := func(tokens int) string {
			return fmt.Sprintf(`"limits":[{"name":"m","capacity":%d,"window":{"unit":"month"}}]`, tokens)
		}
		o.change(b, "PUT /v1/policies/free "+free("c:*", budget(100)), "POST /v1/agents/c:calm/consume?tokens=40")
		preview(free("c:*", budget(40)), "1 would be denied, such as c:calm")
		preview(free("c:*", budget(41)), "none would be denied")
	})
}

func TestUndoOfAnAssignmentKeepsWhatHappenedSince(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		n, o := openReady(t, peered(t, "a")), &operator{edgeCaller: edgeCaller{t: t}}
		o.change(n, `PUT /v1/policies/free {"match":"c:*","limits":[{"name":"credit","capacity":5,"prepaid":true}]}`,
			`PUT /v1/policies/pro {"limits":[{"name":"credit","capacity":50,"prepaid":true}]}`)
		wrong := o.change(n, `PUT /v1/agents/c:1/policy {"policy":"pro"}`)
		o.change(n, "POST /v1/agents/c:1/consume?tokens=2")
		o.undo(http.StatusOK, n, wrong, "unassigned c:1 from pro")
		o.expect(n, "GET /v1/agents/c:1", `"limit":5,"remaining":3,`)

		// The credit that a deletion has destroyed does not return with an earlier record.
		o.change(n, `PUT /v1/agents/c:2/policy {"policy":"pro"}`, "DELETE /v1/agents/c:2/policy")
		moved := o.change(n, `PUT /v1/agents/c:2/policy {"policy":"free"}`)
		o.change(n, "DELETE /v1/agents/c:2")
		o.undo(http.StatusOK, n, moved, "unassigned c:2 from free")
		o.expect(n, "GET /v1/agents/c:2", `"limit":5,"remaining":5,`)
	})
}

func TestAPreviewNamesTheLimitsInRequestsThatItSwitchesOff(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		a := openReady(t, peered(t, "a"))
		b, o := openReady(t, peered(t, "b", a)), &operator{edgeCaller: edgeCaller{t: t}}
		const export = `{"tokens":1,"policy":{"name":"export","capacity":3,"interval_seconds":3600,"algorithm":"sliding-window"}}`
		const quota = `"inline":"policy","limits":[{"name":"m","capacity":1000,"window":{"unit":"month"}}]`
		o.change(a, "POST /v1/agents/c:1/consume "+export, "POST /v1/agents/c:2/consume "+export, "POST /v1/agents/c:3/consume")
		time.Sleep(15 * time.Second) // of the bubble

		o.expect(b, `POST /v1/effects {"put":[{"name":"free","match":"c:*",`+quota+`}]}`,
			`For 2 active agents, such as c:1, the policy switches off the limits that callers send in their requests: \"export\" (3 per 1h).`)
		for _, harmless := range []string{`"match":"c:3","inline":"policy"`, `"match":"c:*"`, `"match":"c:*","allow_inline":true`} {
			request := `POST /v1/effects {"put":[{"name":"free",` + harmless + `,"capacity":5,"refill_rate":5,"interval_seconds":1}]}`
			if status, body := o.send(b.HTTPAddr(), request); status != http.StatusOK || strings.Contains(body, wire.EffectReplacesInline) {
				t.Errorf("%s: %d %s", harmless, status, body)
			}
		}

		o.change(b, "PUT /v1/policies/pro {"+quota+"}", "PUT /v1/policies/max {"+quota+"}")
		const replaced = `"replaced_limits":["\"export\" (3 per 1h)"]`
		o.expect(b, `POST /v1/assignments?dry_run=true {"assignments":[{"agent":"c:1","policy":"pro"}]}`, replaced)
		o.expect(b, `POST /v1/assignments {"assignments":[{"agent":"c:1","policy":"pro"}]}`, replaced)
		// The limit is off already.
		o.expect(b, `POST /v1/assignments {"assignments":[{"agent":"c:1","policy":"max"}]}`, `"changed":true}`)
	})
}
