package service

import (
	"context"

	"github.com/openclaw/clawd/node/commit"
	"github.com/openclaw/clawd/node/hold"
	"github.com/openclaw/clawd/node/replica"
)

// EndHold implements api.Holds.
func (s *Service) EndHold(id string, settlement *hold.Settlement) (flush uint64, err error) {
	if settlement.ID, err = s.holdID(id); err != nil {
		return 0, err
	}
	var out replica.SettleOutcome
	var wait commit.Wait
	if settlement.Used == 0 && settlement.Usage == nil && !settlement.MoneyGiven {
		out.Hold, wait, err = s.replica.Holds.Cancel(s.Now(), settlement.Tenant, settlement.ID)
	} else if err = s.priceSettlement(settlement); err == nil {
		if out, wait, err = s.replica.Holds.Settle(s.Now(), settlement); err == nil {
			s.learnSize(settlement, &out)
		}
	}
	if err != nil {
		return 0, apiError(err)
	}
	s.queues.returned(settlement.Tenant, out.Hold.Agent)
	return wait.Flush, nil
}

// RequestFlush implements api.Holds.
func (s *Service) RequestFlush(flush uint64) {
	if flush > 0 {
		s.replica.Node.RequestFlush()
	}
}

// AwaitFlush implements api.Holds.
func (s *Service) AwaitFlush(ctx context.Context, flush uint64) error {
	return s.Wait(ctx, commit.Wait{Flush: flush})
}
