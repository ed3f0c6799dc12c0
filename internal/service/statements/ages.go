package statements

import (
	"context"
	"fmt"
	"strings"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/feature/billing"
	"github.com/openclaw/clawd/internal/service/translate"
)

func describeAges(a billing.Ages) (out wire.UsageAges) {
	out.BillDays, out.DetailDays = a.Days()
	return out
}

// UsageAges implements api.Billing.
func (s *Statements) UsageAges(context.Context) wire.UsageAges {
	return describeAges(s.replica.Billing.Ages())
}

// SetUsageAges implements api.Billing.
func (s *Statements) SetUsageAges(ctx context.Context, in wire.UsageAgesRequest, dryRun bool) (out wire.ChangedUsageAges, err error) {
	ledger := s.replica.Billing
	next, err := ledger.Ages().With(s.node.Now(), in.BillDays, in.DetailDays)
	if err != nil {
		return out, translate.Error(err)
	}
	out = wire.ChangedUsageAges{UsageAges: describeAges(next), Deletes: []string{}}
	bills, details, err := ledger.LossesUnder(s.node.Now(), next, ctx.Err)
	if err != nil {
		return out, translate.Error(err)
	}
	out.Deletes = appendLoss(appendLoss(out.Deletes, "bills", bills), "sessions, tags and times of day", details)
	switch {
	case dryRun:
		return out, nil
	case len(out.Deletes) > 0 && !in.AcceptDeletion:
		return out, fmt.Errorf("%w: nothing was changed. %s To go on, set accept_deletion", api.ErrConflict, strings.Join(out.Deletes, " "))
	}
	wait, err := ledger.SetAges(s.node.Now(), in.BillDays, in.DetailDays)
	return out, s.node.Durably(ctx, wait, err)
}

func appendLoss(sentences []string, what string, l billing.Loss) []string {
	if l.Agents == 0 {
		return sentences
	}
	agents := fmt.Sprintf("%d agents", l.Agents)
	if l.Agents == 1 {
		agents = "1 agent"
	}
	return append(sentences, fmt.Sprintf("The %s of %s from %s to %s are deleted for good.", what, agents, dayText(l.FirstDay), dayText(l.LastDay)))
}
