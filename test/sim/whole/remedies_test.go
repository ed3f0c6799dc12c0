package whole

import (
	"crypto/rand"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/internal/cluster/datadir"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/test/virtual"
)

// remedies bring three nodes into a degraded state, and do what the status says. Each returns the
// nodes that run afterwards.
var remedies = map[string]func(w *world, a, b, c *site) []*site{
	"members_lost":        forgetTwoLostMembers,
	"members_no_vote":     forgetTheLastVoters,
	"alone":               forgetAllOthers,
	"rights_stopped":      forgetAStoppedHolder,
	"rights_lost_start":   startTheStoppedDecider,
	"rights_lost_forget":  forgetTheStoppedDecider,
	"rights_copied":       confirmACopy,
	"store":               rebuildADamagedStore,
	"references":          repairAReference,
	"default_policy":      equaliseDefaults,
	"disk_space_here":     func(_ *world, a, b, c *site) []*site { return deleteBesideABacklog(a, a, b, c) },
	"disk_space_at_peers": func(_ *world, a, b, c *site) []*site { return deleteBesideABacklog(b, a, b, c) },
}

func TestEachRemedyWorksInTheStateThatPrintsIt(t *testing.T) {
	for name, remedy := range remedies {
		for _, strictAuth := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s,strict_auth=%v", name, strictAuth), func(t *testing.T) {
				virtual.Test(t, func(t *testing.T) {
					w := newWorld(t, 0)
					w.requireKeys(strictAuth)
					sites := w.cluster("us1", "us2", "eu3")
					sites[0].must("PUT /v1/policies/bots", strictPolicy)
					pass(5 * time.Second)
					for _, s := range remedy(w, sites[0], sites[1], sites[2]) {
						s.awaitHealth()
						s.must("PUT /v1/kv/probe?replicas=majority", "1")
						s.must("POST /v1/agents/bot-1/consume", "")
					}
				})
			})
		}
	}
}

// requireKeys gives all further machines one admin key in a file.
func (w *world) requireKeys(strictAuth bool) {
	secret, err := access.NewSecret(rand.Reader)
	check(w.t, err)
	file := filepath.Join(w.t.TempDir(), "admin.key")
	check(w.t, os.WriteFile(file, []byte(secret.Reveal()), 0o600))
	w.configure = func(s *site) {
		s.AdminKeyFile = file
		s.StrictAuth = strictAuth
		s.key = secret.Reveal()
	}
}

func (s *site) awaitHealth() {
	s.t.Helper()
	pass(5 * time.Second)
	for began := time.Now(); get[wire.Health](s, "/readyz").Status != wire.HealthOK; pass(time.Second) {
		if time.Since(began) > 3*time.Minute {
			s.t.Fatalf("%s stays degraded: %s", s.Name, s.must("GET /readyz?verbose", ""))
		}
	}
}

func (s *site) forget(members ...*site) {
	s.t.Helper()
	for _, m := range members {
		s.must("POST /v1/cluster/forget", fmt.Sprintf(`{"member":%q}`, m.Name))
	}
}

func (s *site) wantTolerance(want int) {
	s.t.Helper()
	if got := *get[wire.Cluster](s, "/v1/cluster").ToleratedFailures; got != want {
		s.t.Errorf("%s tolerates %d failures, want %d", s.Name, got, want)
	}
	if line := fmt.Sprint("clawd_cluster_tolerated_failures ", want); want >= 0 && !strings.Contains(s.must("GET /metrics", ""), line) {
		s.t.Errorf("the metrics of %s lack %q", s.Name, line)
	}
}

func forgetTwoLostMembers(w *world, a, b, c *site) []*site {
	sites := []*site{a, b, c}
	var lost []*site
	for i, warning := range []string{"one more failure stops", "there is no majority"} {
		// The side with the smallest ID wins a tie.
		slices.SortFunc(sites, func(x, y *site) int { return strings.Compare(x.member(x.Name).Node, y.member(y.Name).Node) })
		sites[0].wantTolerance(1 - i)
		sites[0].destroy()
		lost = append(lost, sites[0])
		pass(15 * time.Second)
		sites = append(sites[1:], w.site(fmt.Sprint("us", 4+i), sites[1]).start())
		sites[2].awaitProblem("members", "clawd members forget", warning)
	}
	sites[2].wantTolerance(-1)
	sites[2].forget(lost...)
	return sites
}

func forgetTheLastVoters(w *world, a, b, c *site) []*site {
	d := w.site("us4", a).start()
	e := w.site("us5", a).start()
	for _, s := range []*site{a, b, c, d, e} {
		s.stop()
	}
	for _, s := range []*site{a, b, c} {
		s.start()
	}
	a.awaitProblem("members", "no vote", "start or forget us4, us5")
	a.call("POST /v1/cluster/forget", `{"member":"us4","accept_risk":true}`) // only the last call can divide the budgets
	a.must("POST /v1/cluster/forget", `{"member":"us5","accept_risk":true}`)
	return []*site{a, b, c}
}

func forgetAllOthers(_ *world, a, b, c *site) []*site {
	stored := decode[struct{ Key string }](a, a.must("POST /v1/keys", `{"role":"admin","name":"stored"}`)).Key
	b.destroy()
	c.destroy()
	a.awaitProblem("alone", "none of")
	if a.StrictAuth {
		for request, key := range map[string]string{"GET /v1/cluster": stored, "GET /v1/policies": a.key, leave: a.key} {
			status, answer := a.call(request, "", "Authorization", "Bearer "+key)
			if status != http.StatusServiceUnavailable || !strings.Contains(answer, "--admin-key-file") {
				a.t.Errorf("without a majority, %s answers %d %s", request, status, answer)
			}
		}
	}
	a.forget(b, c)
	return []*site{a}
}

func forgetAStoppedHolder(_ *world, a, b, c *site) []*site {
	c.stop()
	b.stop() // the last but one keeps its part
	c.start()
	a.awaitProblem("rights", b.Name, "clawd members forget")
	if m := a.member(b.Name); m.Standing != wire.StandingStopped || *m.Votes {
		a.t.Errorf("the stopped member is listed as %+v", m)
	}
	a.forget(b)
	if m := a.member(b.Name); m.Standing != wire.StandingRemoved || !*a.member(c.Name).Votes {
		a.t.Errorf("the members are listed as %s", a.must("GET /v1/cluster", ""))
	}
	return []*site{a, c}
}

const allPartsLost = "all nodes with a part of the strict limits are forgotten"

// loseAllParts replaces the founders and their disks, while a further member is stopped.
func loseAllParts(w *world, founders ...*site) (running []*site, stopped *site) {
	last := founders[len(founders)-1]
	stopped = w.site("us4", last).start()
	pass(5 * time.Second)
	stopped.stop()
	for i, s := range founders {
		s.destroy()
		pass(15 * time.Second)
		last = w.site(fmt.Sprint("us", 5+i), last).start()
		running = append(running, last)
	}
	for _, s := range founders {
		last.call("POST /v1/cluster/forget", fmt.Sprintf(`{"member":%q,"accept_risk":true}`, s.Name))
	}
	for _, s := range running {
		s.awaitProblem("rights", allPartsLost, "agree: us4;", "clawd members forget")
	}
	return running, stopped
}

func startTheStoppedDecider(w *world, a, b, c *site) []*site {
	running, stopped := loseAllParts(w, a, b, c)
	return append(running, stopped.start())
}

func forgetTheStoppedDecider(w *world, a, b, c *site) []*site {
	running, stopped := loseAllParts(w, a, b, c)
	running[0].forget(stopped)
	return running
}

func confirmACopy(_ *world, a, b, c *site) []*site {
	c.stop()
	original := c.DataDir
	c.DataDir = filepath.Join(filepath.Dir(original), "copy")
	check(c.t, os.CopyFS(c.DataDir, os.DirFS(original)))
	c.start().awaitProblem("rights", "clawd data confirm --data-dir", c.DataDir)
	check(c.t, datadir.Confirmed.Request(c.DataDir, ""))
	c.stop()
	return []*site{a, b, c.start()}
}

func rebuildADamagedStore(_ *world, a, b, c *site) []*site {
	c.stop()
	check(c.t, datadir.Damaged.Write(c.DataDir, nil))
	c.start().awaitProblem("store", "rebuild")
	c.stop()
	c.AutoRebuild = true
	return []*site{a, b, c.start()}
}

func repairAReference(w *world, a, b, c *site) []*site {
	a.must("PUT /v1/teams/red", `{"budget":"100/month"}`)
	pass(5 * time.Second)
	w.Isolate("eu")
	c.must("PUT /v1/teams/red/members/ada", `{}`)
	a.must("DELETE /v1/teams/red", "")
	w.Heal()
	a.awaitProblem("references", "clawd status")
	if teams := a.must("GET /v1/teams", ""); !strings.Contains(teams, "clawd team move ada") {
		a.t.Errorf("the list names another repair: %s", teams)
	}
	a.must("PUT /v1/teams/blue", `{"budget":"100/month"}`)
	a.must("PUT /v1/teams/blue/members/ada", `{}`)
	return []*site{a, b, c}
}

func equaliseDefaults(_ *world, a, b, c *site) []*site {
	c.stop()
	c.DefaultPolicy = ratelimit.Policy{Name: "default", Match: "*", Capacity: 7, RefillRate: ratelimit.Whole(1), IntervalSeconds: ratelimit.Whole(1)}
	c.start().awaitProblem("default_policy", "--default-policy")
	c.stop()
	c.DefaultPolicy = a.DefaultPolicy
	return []*site{a, b, c.start()}
}

// deleteBesideABacklog deletes keys while more changes of a peer wait than the full disk can take.
func deleteBesideABacklog(deleting, full, b, c *site) []*site {
	const old, waiting = 32, 4
	value := make([]byte, 1_000_000)
	put := func(i int) {
		_, _ = rand.Read(value) // it never fails
		b.must(fmt.Sprint("PUT /v1/kv/", i), string(value), "Content-Type", "application/octet-stream")
	}
	c.stop()
	for i := range old {
		put(i)
	}
	pass(10 * time.Second)
	full.stop() // so that no log has space to give back
	full.start().fillDisk(1 << 20)
	pass(30 * time.Second)
	full.fillDisk(24 << 20)
	for i := range waiting {
		put(old + i)
	}
	pass(10 * time.Second)
	full.awaitProblem("disk_space", "memory only")
	for i := range old {
		deleting.call(fmt.Sprint("DELETE /v1/kv/", i), "") // the full node answers 503 until it has room
	}
	full.awaitHealth()
	full.must(fmt.Sprint("GET /v1/kv/", old), "")
	return []*site{full, b}
}
