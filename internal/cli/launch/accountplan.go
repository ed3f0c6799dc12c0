package launch

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/cli/launch/terms"
	"github.com/openclaw/clawd/sidecar"
)

func modelKey(h *sidecar.Hold) string { return h.Call.Model + " " + h.Call.ServiceTier }

// holdOnPlan asks for the hold of a call under Request.Plan. Only an answer tells whether a call is covered, so the last answer
// decides whether this call needs money.
func (a *account) holdOnPlan(ctx context.Context, c *call, h *sidecar.Hold) (*sidecar.Denial, error) {
	now, share := time.Now(), c.run.Plan
	state := a.plans.Current(c.login.ID, h.Call.Model, share, now, func() []terms.Window {
		windows, err := terms.FetchLimits(ctx, a.keeper.outbound.Transport, c.origin, c.header)
		if err != nil {
			a.keeper.log.Logger.Info("cannot renew the reading of the plan", "error", err)
		}
		return windows
	})
	window := state.Fullest(h.Call.Model, now)
	atShare := window != nil && window.Used >= float64(share)
	if atShare && share < terms.WholePlan {
		message := fmt.Sprintf("the %s of the plan is at %.0f%%, and this run may use it up to %d%%; wait until the window resets %s, "+
			"or start a run with a larger --plan", window.Title(), window.Used, share, terms.TimeText(window.Resets, now))
		return &sidecar.Denial{Message: message, Cause: wire.CauseBudget, Wait: window.Resets.Sub(now)}, nil
	}
	last := state.Models[modelKey(h)]
	isKnown := last.Until.After(now)
	c.seemsCovered = isKnown && last.Covered && !atShare
	if c.seemsCovered {
		return a.holdWithoutMoney(ctx, c, h)
	}
	denial, err := a.holdBeyondPlan(ctx, c, h)
	lacksPrice := denial != nil && (denial.Cause == wire.CauseUnpriced || denial.Cause == wire.CauseUnbounded)
	switch {
	case !c.login.MayHavePlan || !lacksMoney(denial) && !lacksPrice:
		return denial, err
	case atShare:
		denial.Message = fmt.Sprintf("the plan is used up and resets %s, so the call would cost money: %s", terms.TimeText(window.Resets, now), denial.Message)
		return denial, nil
	case isKnown:
		denial.Message = "the plan did not cover the last call of " + h.Call.Model + ", so this call would cost money: " + denial.Message
		return denial, nil
	}
	if c.endProbe = a.plans.BeginProbe(c.login.ID + modelKey(h)); c.endProbe == nil {
		const message = "another call is finding out whether the plan covers this model"
		return &sidecar.Denial{Message: message, Cause: wire.CauseHolds, Strict: true, Wait: time.Second}, nil
	}
	if a.plans.Load(c.login.ID).Models[modelKey(h)].Until.After(now) { // Another probe has ended in the meantime.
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
	c.seemsCovered = false
	r := terms.ReadPlanHeaders(answer.Header, now)
	showsPlan := len(r.Windows) > 0 || r.Paid
	if !showsPlan && !c.login.MayHavePlan && !c.onPlan {
		return
	}
	succeeded := answer.StatusCode < http.StatusMultipleChoices
	if c.run.Plan > 0 {
		h.Call.Free = r.Covered()
		c.estimated = r.Guessed
		a.plans.Update(c.login.ID, func(s *terms.PlanState) { s.Learn(r, modelKey(h), succeeded, now) })
	}
	if c.endProbe != nil {
		c.endProbe()
	}
	window := (&terms.PlanState{Windows: r.Windows}).Fullest(h.Call.Model, now)
	c.run.count(func(t *tally) {
		t.plan.Window = cmp.Or(window, t.plan.Window)
		switch {
		case !succeeded:
		case r.Covered():
			t.plan.Covered++
		case r.Paid:
			t.plan.Paid++
		default:
			t.plan.Unknown++
		}
	})
}

// readLimits learns from a list of windows that the program has asked for, and lets the adapter
// add the budget to that list.
func (a *account) readLimits(c *call, answer *http.Response) {
	text, err := io.ReadAll(io.LimitReader(answer.Body, terms.MaxLimitsBytes))
	if err == nil && len(text) < terms.MaxLimitsBytes && answer.StatusCode == http.StatusOK {
		if windows := terms.ReadLimits(text, time.Now()); c.run.Plan > 0 && len(windows) > 0 {
			a.plans.Update(c.login.ID, func(s *terms.PlanState) { s.SetWindows(windows) })
		}
		if display, s := a.displayOf(answer.Request.Context(), c.run); display != nil {
			text = display.AddToLimits(s, text)
			answer.ContentLength = int64(len(text))
			answer.Header.Set("Content-Length", strconv.Itoa(len(text)))
		}
	}
	answer.Body = struct {
		io.Reader
		io.Closer
	}{io.MultiReader(bytes.NewReader(text), answer.Body), answer.Body}
}
