package launch

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/openclaw/clawd/internal/cli/launch/terms"
	"github.com/openclaw/clawd/rating"
	"github.com/openclaw/clawd/sidecar"
)

// chargeTimeout is how long a status waits for the price of a call that has just ended.
const chargeTimeout = 200 * time.Millisecond

func (k *keeper) status(ctx context.Context, r *run) (terms.Status, error) {
	waiting, cancel := context.WithTimeout(ctx, chargeTimeout)
	defer cancel()
	k.account.awaitCharges(waiting)
	all, err := k.budgetStates(ctx, r)
	s := terms.Status{Share: r.Plan}
	s.Budget, _ = terms.NearestOf(all)
	r.mu.Lock()
	defer r.mu.Unlock()
	s.Recent = slices.Clone(r.recent)
	s.Estimated = r.tally.estimated
	if w := r.tally.plan.Window; r.Plan > 0 && w != nil && w.Resets.After(time.Now()) {
		s.Window = w
	}
	return s, err
}

// noteCost remembers a call for the status of its run.
func (a *account) noteCost(c *call, h *sidecar.Hold, used *sidecar.Used, charge rating.Nano) {
	cost := terms.Cost{Charge: charge}
	if charge > 0 && h.MostInput > 0 && !h.Allowance {
		// After an error, the whole hold counts for the prompt, which is cautious.
		price, _ := a.keeper.node.Client.Prices.At(a.closing, cmp.Or(h.PricedLike, h.Model), time.Now())
		prompt := float64(h.Money) - float64(price.OutputPerMillion)*float64(h.MostOutput)/1e6
		if !c.fixed { // When money is short, the sidecar has the provider count the prompt.
			prompt *= min(float64(used.InputTokens)/float64(h.MostInput), 1)
		}
		cost.Prompt = rating.Nano(max(prompt, 0))
	}
	if charge > 0 && h.PricedLike != "" {
		c.run.count(func(t *tally) { t.estimated = true })
	}
	c.run.mu.Lock()
	defer c.run.mu.Unlock()
	c.run.recent = c.run.recent.With(cost)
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
func (r *run) advice(s terms.Status, listener string) string {
	level := 0
	if s.FewCallsLeft() {
		level = 1
	}
	for level < len(advisories) && s.UsedPercent() >= advisories[level].percent {
		level++
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if s.Window == nil && r.Plan > 0 && r.tally.calls == 0 { // Only an answer tells whether the plan covers the calls.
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
	return fmt.Sprintf("The user limits this session with clawd, and %.0f%% of the budget is used or needed for the next calls (%s). %s", a.percent, s.Line(), a.text)
}

// Advice returns what the run around this process has to tell an agent, or "". listener names the agent or its subagent.
func Advice(ctx context.Context, listener string) (string, error) {
	return askOuterRun(ctx, http.MethodPost, advicePath+"?listener="+url.QueryEscape(listener), nil)
}

// RunStatus returns in one line what the run around this process has left.
func RunStatus(ctx context.Context) (string, error) {
	return askOuterRun(ctx, http.MethodGet, statusPath, nil)
}
