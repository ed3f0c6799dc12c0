package launch

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/sidecar"
)

const (
	wholePlan = 100 // percent
	// probePause is how long a paid answer keeps calls of its model from passing without money, if no window tells a better time.
	probePause = 5 * time.Hour
	// plansSuffix names the directory beside that of a State in which the runs of a user share what they know of plans.
	plansSuffix = "-plans"
)

// ParsePlan reads a share such as 80%.
func ParsePlan(text string) (int, error) {
	number, hasSign := strings.CutSuffix(text, "%")
	share, err := strconv.Atoi(number)
	if err != nil || !hasSign || share < 1 || share > wholePlan {
		return 0, fmt.Errorf("the share of the plan is %q: use a whole percentage from 1%% to 100%%, as in --plan 80%%", text)
	}
	return share, nil
}

// PlanUse is what a run has seen of subscriptions.
type PlanUse struct {
	// Covered counts the answers that a plan has paid for, and Paid those that have cost money beside a plan. Unknown counts the
	// answers to a login that have shown no plan.
	Covered int `json:"covered_calls"`
	Paid    int `json:"paid_calls"`
	Unknown int `json:"unknown_calls"`
	// Window is the fullest one of the last reading, or nil.
	Window *Window `json:"window,omitempty"`
}

// planState is what the answers to one login have shown.
type planState struct {
	Windows []Window `json:"windows"`
	// Models has the last answer for each model and tier, because a plan does not cover all of them.
	Models map[string]coverage `json:"models"`
}

type coverage struct {
	Covered bool      `json:"covered"`
	Until   time.Time `json:"until"`
}

func modelKey(h *sidecar.Hold) string { return h.Call.Model + " " + h.Call.ServiceTier }

// fullest returns the window with the highest use that has not ended, or nil.
func (s *planState) fullest(now time.Time) *Window {
	current := slices.DeleteFunc(slices.Clone(s.Windows), func(w Window) bool { return !w.Resets.After(now) })
	if len(current) == 0 {
		return nil
	}
	return new(slices.MaxFunc(current, func(a, b Window) int { return cmp.Or(cmp.Compare(a.Used, b.Used), a.Resets.Compare(b.Resets)) }))
}

// learn adds the reading of an answer. An error tells the windows, but not who would have paid.
func (s *planState) learn(r reading, model string, succeeded bool, now time.Time) {
	for _, w := range r.windows {
		at := slices.IndexFunc(s.Windows, func(known Window) bool { return known.Name == w.Name })
		if at < 0 {
			s.Windows = append(s.Windows, w)
		} else {
			s.Windows[at] = w
		}
	}
	if !succeeded {
		return
	}
	last := coverage{Covered: r.covered(), Until: now.Add(probePause)}
	if w := s.fullest(now); w != nil && w.Used >= wholePlan {
		last.Until = w.Resets
	}
	maps.DeleteFunc(s.Models, func(_ string, c coverage) bool { return !c.Until.After(now) })
	s.Models[model] = last
}

// plans keeps a planState for each login. The states are files, so that the next run does not begin with a paid call, and so that
// concurrent runs stop together. It is safe for concurrent use.
type plans struct {
	mu       sync.Mutex
	unstored map[string]*planState // the states whose files cannot be written
	probing  map[string]bool
}

func planPath(id string) (string, error) {
	dir, err := StateDir()
	return filepath.Join(dir+plansSuffix, id+".json"), err
}

func (p *plans) load(id string) *planState {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.loadLocked(id)
}

// loadLocked returns a copy of a state. The caller has p.mu.
func (p *plans) loadLocked(id string) *planState {
	if s := p.unstored[id]; s != nil {
		return &planState{slices.Clone(s.Windows), maps.Clone(s.Models)}
	}
	var s planState
	if path, err := planPath(id); err == nil {
		text, _ := os.ReadFile(path)
		_ = json.Unmarshal(text, &s) // Without the file, nothing is known yet.
	}
	if s.Models == nil {
		s.Models = map[string]coverage{}
	}
	return &s
}

func (p *plans) update(id string, change func(*planState)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	s := p.loadLocked(id)
	change(s)
	if p.unstored == nil {
		p.unstored = map[string]*planState{}
	}
	delete(p.unstored, id)
	if storePlan(id, s) != nil {
		p.unstored[id] = s
	}
}

// storePlan replaces the file of a state in one step.
func storePlan(id string, s *planState) error {
	path, pathErr := planPath(id)
	text, err := json.Marshal(s)
	if err := errors.Join(pathErr, err); err != nil {
		return err
	}
	if _, err := os.Stat(path); err != nil {
		removeOldPlans(filepath.Dir(path))
	}
	draft := path + "." + strconv.Itoa(os.Getpid())
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(draft, text, 0o600)); err != nil {
		return err
	}
	return os.Rename(draft, path)
}

// removeOldPlans removes the states of tokens that are no longer in use.
func removeOldPlans(dir string) {
	entries, _ := os.ReadDir(dir) // The directory may not exist yet.
	for _, entry := range entries {
		if info, err := entry.Info(); err == nil && time.Since(info.ModTime()) > longestWindow {
			_ = os.Remove(filepath.Join(dir, entry.Name())) // Another run may have removed the file.
		}
	}
}

// beginProbe lets one call at a time find out whether a plan covers a model. It returns the function that ends the probe, or nil
// if another call is at it.
func (p *plans) beginProbe(key string) (end func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.probing[key] {
		return nil
	}
	if p.probing == nil {
		p.probing = map[string]bool{}
	}
	p.probing[key] = true
	return sync.OnceFunc(func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		delete(p.probing, key)
	})
}

// holdOnPlan asks for the hold of a call under Request.Plan. Only an answer tells whether a call is covered, so the last answer
// decides whether this call needs money.
func (a *account) holdOnPlan(ctx context.Context, c *call, h *sidecar.Hold) (*sidecar.Denial, error) {
	now, share := time.Now(), c.run.Plan
	state := a.plans.load(c.login.id)
	window := state.fullest(now)
	atShare := window != nil && window.Used >= float64(share)
	if atShare && share < wholePlan {
		message := fmt.Sprintf("the %s window of the plan is at %.0f%%, and this run may use it up to %d%%; wait until the window resets %s, "+
			"or start a run with a larger --plan", window.Name, window.Used, share, timeText(window.Resets, now))
		return &sidecar.Denial{Message: message, Cause: wire.CauseBudget, Wait: window.Resets.Sub(now)}, nil
	}
	last := state.Models[modelKey(h)]
	isKnown := last.Until.After(now)
	if isKnown && last.Covered && !atShare {
		return a.holdWithoutMoney(ctx, c, h)
	}
	denial, err := a.holdMoney(ctx, c, h)
	lacksPrice := denial != nil && (denial.Cause == wire.CauseUnpriced || denial.Cause == wire.CauseUnbounded)
	switch {
	case !c.login.mayHavePlan || !lacksMoney(denial) && !lacksPrice:
		return denial, err
	case atShare:
		denial.Message = fmt.Sprintf("the plan is used up and resets %s, so the call would cost money: %s", timeText(window.Resets, now), denial.Message)
		return denial, nil
	case isKnown:
		denial.Message = "the plan did not cover the last call of " + h.Call.Model + ", so this call would cost money: " + denial.Message
		return denial, nil
	}
	if c.endProbe = a.plans.beginProbe(c.login.id + modelKey(h)); c.endProbe == nil {
		const message = "another call is finding out whether the plan covers this model"
		return &sidecar.Denial{Message: message, Cause: wire.CauseHolds, Strict: true, Wait: time.Second}, nil
	}
	if a.plans.load(c.login.id).Models[modelKey(h)].Until.After(now) { // Another probe has ended in the meantime.
		c.endProbe()
		return a.holdOnPlan(ctx, c, h)
	}
	if denial, err = a.holdWithoutMoney(ctx, c, h); denial != nil || err != nil {
		c.endProbe()
	}
	return denial, err
}

// holdWithoutMoney asks for a hold that only the agent's other limits can deny.
func (a *account) holdWithoutMoney(ctx context.Context, c *call, h *sidecar.Hold) (*sidecar.Denial, error) {
	h.Call.Free = true
	h.Call.MaxMoney = 0
	denial, err := a.holdForAgent(ctx, c, h)
	h.Call.Free = false // The call costs money unless its answer is covered.
	c.onPlan = denial == nil && err == nil
	return denial, err
}

// readPlan notes what an answer tells about a subscription, and makes a covered call free under Request.Plan.
func (a *account) readPlan(c *call, h *sidecar.Hold, answer *http.Response) {
	now := time.Now()
	r := readPlanHeaders(answer.Header, now)
	showsPlan := len(r.windows) > 0 || r.paid
	if !showsPlan && !c.login.mayHavePlan && !c.onPlan {
		return
	}
	succeeded := answer.StatusCode < http.StatusMultipleChoices
	if c.run.Plan > 0 {
		h.Call.Free = r.covered()
		c.estimated = r.guessed
		a.plans.update(c.login.id, func(s *planState) { s.learn(r, modelKey(h), succeeded, now) })
	}
	if c.endProbe != nil {
		c.endProbe()
	}
	window := (&planState{Windows: r.windows}).fullest(now)
	c.run.count(func(t *tally) {
		t.plan.Window = cmp.Or(window, t.plan.Window)
		switch {
		case !succeeded:
		case r.covered():
			t.plan.Covered++
		case r.paid:
			t.plan.Paid++
		default:
			t.plan.Unknown++
		}
	})
}
