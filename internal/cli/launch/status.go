package launch

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/openclaw/clawd/client"
)

// chargePatience is how long a status waits for the price of a call that has just ended.
const chargePatience = 200 * time.Millisecond

// status is what a run has left.
type status struct {
	budget Standing // the nearest one; without an Owner, there is none
	share  int      // see Request.Plan
	window *Window  // the fullest window of the plan, or nil
}

func (k *keeper) status(ctx context.Context, r *run) (status, error) {
	waiting, cancel := context.WithTimeout(ctx, chargePatience)
	defer cancel()
	k.account.awaitCharges(waiting)
	all, err := k.standings(ctx, r)
	s := status{share: r.Plan}
	s.budget, _ = nearestOf(all)
	r.mu.Lock()
	defer r.mu.Unlock()
	if w := r.tally.plan.Window; r.Plan > 0 && w != nil && w.Resets.After(time.Now()) {
		s.window = w
	}
	return s, err
}

// line returns the status in a few words.
func (s status) line() string {
	var parts []string
	if b := s.budget; b.Owner != "" {
		parts = append(parts, fmt.Sprintf("%s of %s left%s", b.money(b.left()), b.money(b.Amount), b.during()))
	}
	if s.window != nil {
		parts = append(parts, fmt.Sprintf("plan at %.0f%% of %d%%", s.window.Used, s.share))
	}
	return strings.Join(parts, ", ")
}

// usedPercent returns how near the run is to its first denial. A whole plan ends nothing while money is left, and spent money ends
// nothing while a plan covers the calls.
func (s status) usedPercent() float64 {
	var money float64
	if b := s.budget; b.Owner != "" && !b.refills() {
		money = 100 * (1 - float64(b.left())/float64(max(b.Amount, 1)))
		if b.Amount <= smallestBudget {
			money = 100
		}
	}
	if s.window == nil {
		return money
	}
	plan := 100 * s.window.Used / float64(s.share)
	if s.share == wholePlan {
		return min(plan, money)
	}
	return plan
}

// advisories are what the agent is told, each once, when it has used a percentage of its budget.
var advisories = []struct {
	percent float64
	text    string
}{
	{80, "Finish the current step, and do not start anything large."},
	{95, "Calls to the model will be denied soon. Leave the files in a consistent state, tell the user what remains to be done, and stop."},
}

// maxListeners bounds the agents and subagents whose advice a run remembers.
const maxListeners = 1000

// advice returns what an agent or a subagent has not been told yet, or "". After a top-up, it is told again.
func (r *run) advice(s status, listener string) string {
	level := 0
	for level < len(advisories) && s.usedPercent() >= advisories[level].percent {
		level++
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if s.window == nil && r.Plan > 0 && r.tally.calls == 0 { // Only an answer tells whether the plan covers the calls.
		return ""
	}
	before := r.told[listener]
	if len(r.told) >= maxListeners {
		clear(r.told)
	}
	r.told[listener] = level
	if level <= before {
		return ""
	}
	a := advisories[level-1]
	return fmt.Sprintf("The user limits this session with clawd, and %.0f%% of the budget is used (%s). %s", a.percent, s.line(), a.text)
}

// Advice returns what the run around this process has to tell an agent, or "". listener names the agent or its subagent.
func Advice(ctx context.Context, listener string) (string, error) {
	return askOuterRun(ctx, http.MethodPost, advicePath+"?listener="+url.QueryEscape(listener), nil)
}

// RunStatus returns in one line what the run around this process has left.
func RunStatus(ctx context.Context) (string, error) {
	return askOuterRun(ctx, http.MethodGet, statusPath, nil)
}

// agentStandings are the limits of one agent.
type agentStandings struct {
	Agent  string
	Limits []Standing
}

// StateStatus returns in one line what the agents of a state have left at the time now, or one agent if its name is given. It
// starts the node only if the last one has left no snapshot. command is as in OpenState.
func StateStatus(ctx context.Context, dir string, command []string, agent string, now time.Time) (string, error) {
	if _, err := os.Stat(dir); errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	var all []agentStandings
	if text, err := os.ReadFile(filepath.Join(dir, snapshotFile)); err != nil || json.Unmarshal(text, &all) != nil {
		s, err := OpenState(ctx, dir, command)
		if err != nil {
			return "", err
		}
		all, err = readAllStandings(ctx, s.Client)
		if err := errors.Join(err, s.Close(ctx)); err != nil {
			return "", err
		}
	}
	var parts []string
	for _, a := range all {
		for i, s := range a.Limits {
			if !s.Resets.IsZero() && !s.Resets.After(now) {
				a.Limits[i].Amount, a.Limits[i].Spent = s.Amount-s.ToppedUp, 0
			}
		}
		switch nearest, found := nearestOf(a.Limits); {
		case !found:
		case agent == a.Agent:
			return status{budget: nearest}.line(), nil
		case agent == "":
			parts = append(parts, withoutControls(a.Agent)+" "+status{budget: nearest}.line())
		}
	}
	return strings.Join(parts, "; "), nil
}

// readAllStandings returns the limits of each agent that has a policy of its own. Those of an agent include its open runs.
func readAllStandings(ctx context.Context, cl *client.Client) ([]agentStandings, error) {
	var all []agentStandings
	runs := map[string][]Standing{}
	for p, err := range cl.Policies.All(ctx) {
		if err != nil {
			return nil, err
		}
		if p.Match != "" {
			continue
		}
		limits, err := readStandings(ctx, cl, p.Name)
		if err != nil {
			return nil, err
		}
		if session := sessionOfOwner(&p); session != "" {
			agent := strings.TrimSuffix(p.Name, "@"+session)
			runs[agent] = append(runs[agent], limits...)
		} else {
			all = append(all, agentStandings{p.Name, limits})
		}
	}
	for i := range all {
		all[i].Limits = append(all[i].Limits, runs[all[i].Agent]...)
	}
	return all, nil
}

// writeSnapshot stores the limits of all agents, so that a prompt can show them without starting the node. Only the node calls it,
// after its last user has left.
func (s *State) writeSnapshot(ctx context.Context, addr string) error {
	key, err := os.ReadFile(filepath.Join(s.dir, keyFile))
	if err != nil {
		return err
	}
	cl, err := client.New("http://"+addr, client.Options{APIKey: string(key), HTTPClient: direct})
	if err != nil {
		return err
	}
	all, err := readAllStandings(ctx, cl)
	if err != nil {
		return err
	}
	text, err := json.Marshal(all)
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(s.dir, snapshotFile), text, 0o600) // A reader asks the node if the file is incomplete.
}
