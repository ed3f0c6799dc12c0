package runstate

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/cli/launch/plaintext"
	"github.com/openclaw/clawd/internal/cli/launch/terms"
)

// agentBudgetStates are the limits of one agent.
type agentBudgetStates struct {
	Agent  string
	Limits []terms.BudgetState
}

// Status returns in one line what the agents of a state have left at the time now, or one agent if its name is given. It
// starts the node only if the last one has left no snapshot. command is as in Open.
func Status(ctx context.Context, dir string, command []string, agent string, now time.Time) (string, error) {
	if _, err := os.Stat(dir); errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	var all []agentBudgetStates
	if text, err := os.ReadFile(filepath.Join(dir, snapshotFile)); err != nil || json.Unmarshal(text, &all) != nil {
		s, err := Open(ctx, dir, command)
		if err != nil {
			return "", err
		}
		all, err = readAllBudgetStates(ctx, s.Client)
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
		share, _ := terms.Shelf(dir + termsSuffix).Plan(a.Agent)
		switch nearest, found := terms.NearestOf(a.Limits); {
		case !found && share == 0:
		case agent == a.Agent:
			return terms.Status{Budget: nearest, Share: share}.Line(), nil
		case agent == "":
			parts = append(parts, plaintext.WithoutControls(a.Agent)+" "+terms.Status{Budget: nearest, Share: share}.Line())
		}
	}
	return strings.Join(parts, "; "), nil
}

// readAllBudgetStates returns the limits of each agent that has a policy of its own. Those of an agent include its open runs.
func readAllBudgetStates(ctx context.Context, cl *client.Client) ([]agentBudgetStates, error) {
	var all []agentBudgetStates
	runs := map[string][]terms.BudgetState{}
	for p, err := range cl.Policies.All(ctx) {
		if err != nil {
			return nil, err
		}
		if p.Match != "" {
			continue
		}
		limits, err := terms.ReadBudgetStates(ctx, cl, p.Name)
		if err != nil {
			return nil, err
		}
		if session := terms.SessionOfOwner(&p); session != "" {
			agent := strings.TrimSuffix(p.Name, "@"+session)
			runs[agent] = append(runs[agent], limits...)
		} else {
			all = append(all, agentBudgetStates{p.Name, limits})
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
	cl, err := client.New("http://"+addr, client.Options{APIKey: string(key), HTTPClient: &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}})
	if err != nil {
		return err
	}
	all, err := readAllBudgetStates(ctx, cl)
	if err != nil {
		return err
	}
	text, err := json.Marshal(all)
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(s.dir, snapshotFile), text, 0o600) // A reader asks the node if the file is incomplete.
}
