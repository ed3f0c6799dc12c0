package hold

import "github.com/openclaw/clawd/rating"

// View is a hold as callers see it. If the hold has 100 tokens and is settled with 60, Charged is
// 60 and Returned is 40. If it is settled with 130, Charged is 130 and Overrun is 30. An open hold
// is charged what it holds, or what was reported if that is more.
//
// Durable makes answers about the hold wait for the disk. Model is the model for which the amount
// was estimated, or "" if the caller gave the amount, and Input is the input of that estimate.
type View struct {
	ID       ID
	Agent    string
	State    State
	Tokens   int64 // held, µtok
	Used     int64 // reported so far
	Charged  int64 // counted as consumption
	Returned int64 // of Tokens
	Overrun  int64 // charged beyond Tokens
	Money    MoneyView
	Expires  int64 // unix ms
	Cancels  bool  // expiry returns the tokens
	Late     bool  // ended after its expiry
	Durable  bool
	Model    string
	Input    int64
	Bucket   string // key of the first bucket from which the tokens were taken, if any
}

// MoneyView is the money of a hold, in 10⁻⁹ of a unit. It is zero if the agent has no limit of money.
type MoneyView struct {
	Limited                                bool
	Held, Used, Charged, Returned, Overrun rating.Nano
}

// View returns the hold as of an instant.
func (h *Hold) View(mono int64) View {
	used, charged := h.Used(), h.targetCharge(mono)
	v := View{
		ID: h.ID, Agent: h.Agent, State: h.State(mono), Tokens: h.Held.Tokens, Used: used.Tokens, Charged: charged.Tokens,
		Expires: h.expires(), Cancels: h.Cancels, Durable: h.Durable, Model: h.Model, Input: h.Input,
	}
	if len(h.Buckets) > 0 {
		v.Bucket = h.Buckets[0]
	}
	// Each part is what one node states about the hold. A part can also be Late because its node
	// has only seen the hold expire, which is no late end.
	for i := range h.Parts {
		p := &h.Parts[i]
		v.Late = v.Late || p.Late && (p.Settled || p.Cancelled)
	}
	v.Returned, v.Overrun = max(0, v.Tokens-v.Charged), max(0, v.Charged-v.Tokens)
	if len(h.MoneyBuckets) > 0 {
		held, charged := rating.Nano(h.Held.Money), rating.Nano(charged.Money)
		v.Money = MoneyView{
			Limited: true, Held: held, Used: rating.Nano(used.Money), Charged: charged,
			Returned: max(0, held-charged), Overrun: max(0, charged-held),
		}
	}
	return v
}
