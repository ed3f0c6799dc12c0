package service

import "github.com/openclaw/clawd/node/hold"

// EndOwnHold ends a hold that this process has opened for itself: it settles the hold, or cancels it if nothing was used. No
// client waits for an acknowledgement, so the call does not wait for the disk: the change is durable after the next flush.
// Errors: those of SettleHold.
func (s *Service) EndOwnHold(agent string, settlement *hold.Settlement) (err error) {
	if settlement.Used == 0 {
		_, _, err = s.replica.CancelHold(s.Now(), settlement.Tenant, settlement.ID)
	} else {
		_, _, err = s.replica.SettleHold(s.Now(), settlement)
	}
	if err != nil {
		return apiError(err)
	}
	s.queues.returned(settlement.Tenant, agent)
	return nil
}
