package launch

import (
	"context"
	"errors"
	"time"

	"github.com/openclaw/clawd/internal/cli/launch/runreport"
	"github.com/openclaw/clawd/internal/cli/launch/terms"
	"github.com/openclaw/clawd/internal/cli/launch/wiring"
)

// rejectionTime is the time within which a program ends if it rejects a flag.
const rejectionTime = 5 * time.Second

// report asks the nodes what a run has cost. It returns a report even with an error.
func (k *keeper) report(ctx context.Context, r *run) (*runreport.Report, error) {
	waiting, cancel := context.WithTimeout(ctx, drainTimeout/2)
	defer cancel()
	k.account.awaitCharges(waiting)
	r.mu.Lock()
	t := r.tally
	r.mu.Unlock()
	report := &runreport.Report{
		Agent: r.Agent, Session: r.session, Tag: r.tag(), Calls: t.calls, Denied: t.denied, Denial: t.denial, Share: r.Plan, Plan: t.plan,
		Uncapped: t.uncapped, NodeFlag: k.nodeFlag(),
	}
	if time.Since(r.began) < rejectionTime {
		report.AddedFlags = r.program.Added
	}
	if r.parent == nil {
		k.log.Explain(report)
		k.restoreLogins()
		report.BrokenLogins = r.program.BrokenLogins()
	}
	report.NeedsNoModel = r.program.NeedsNoModel
	if r.parent == nil && t.calls > t.plan.Covered {
		report.OldPrices = terms.OldPrices(ctx, k.node.Client, time.Now())
	}
	all, err := k.budgetStates(ctx, r)
	report.Budget, _ = terms.NearestOf(all)
	report.SpansPeriods = report.Budget.Began.After(r.began)
	return report, errors.Join(err, report.ReadUsage(ctx, k.node.Client, k.root.Agent, r.began))
}

// restoreLogins keeps the stand-ins of the run from outliving it in the login of an agent.
func (k *keeper) restoreLogins() {
	w := k.root.wiring
	k.root.program.RestoreLogins(wiring.NewKeyring(w.Own, w.Upstreams))
}
