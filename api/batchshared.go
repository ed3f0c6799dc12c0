package api

import (
	"context"
	"net/http"
	"slices"
	"strconv"

	"github.com/openclaw/clawd/ratelimit"
)

// A shared batch carries unrelated calls of one client, so no check may fail or delay another one.
// The node defers a check that has an error or could wait. The client then sends that call alone,
// and gets exactly the answer that it would have got without the batch.

// answerShared fills in the response to a shared batch.
func (c *consumer) answerShared(ctx context.Context, call *batchCall) error {
	if err := meterMore(call.caller, call.mono, len(call.checks)-1); err != nil {
		return err
	}
	call.decisions = slices.Grow(call.decisions[:0], len(call.checks))[:len(call.checks)]
	call.status = http.StatusOK
	call.contentType = typeJSON
	call.shown = 0
	allowed := true
	call.admission = Call{Blocking: NoBlock}
	out := append(call.out[:0], `{"results":`...)
	for i := range call.checks {
		d, decided := c.decideShared(ctx, call, call.checks[i:i+1])
		if decided {
			call.shown = i
		} else if call.caller != nil {
			call.caller.Tenant.GiveBack(1) // The call counts when it comes alone.
		}
		call.decisions[i] = d
		allowed = allowed && d.Allowed
		out = append(out, "[,"[min(i, 1)])
		out = appendShared(out, &call.checks[i], &d, decided)
	}
	out = strconv.AppendBool(append(out, `],"allowed":`...), allowed)
	out = append(out, '}')
	call.out = out
	return nil
}

// decideShared decides a list of one check. If it returns false, it has taken nothing.
func (c *consumer) decideShared(ctx context.Context, call *batchCall, check []ratelimit.Request) (Decision, bool) {
	call.admission.Request = &check[0]
	isPermitted := nameChecks(call.caller, check) == nil && permitLimitOf(call.caller, &check[0]) == nil
	if !isPermitted || c.decider.Admit(ctx, &call.admission) != nil {
		return Decision{}, false
	}
	return call.admission.Answer.Decision, true
}

// appendShared appends a wire.SharedDecision.
func appendShared(b []byte, q *ratelimit.Request, d *Decision, decided bool) []byte {
	b = appendDecisionMembers(append(b, '{'), q.Agent, q.Tokens/ratelimit.Token, d)
	if !decided {
		return append(b, `,"deferred":true}`...)
	}
	b = strconv.AppendInt(append(b, `,"window_seconds":`...), seconds(d.Window), 10)
	if !d.Allowed {
		b = appendString(append(b, `,"violated-policies":[`...), policyName(d))
		b = append(b, ']')
	}
	return append(b, '}')
}
