package modelcall

import "github.com/openclaw/clawd/ratelimit"

// Limits is what the limits of an agent need to know about a call.
type Limits struct {
	// Rules are those that apply to the call. A rule without a label stands for ModelCall.MaxMoney.
	Rules []*ratelimit.Rule
	// SetsMoney reports that a limit counts money, and that the caller has stated no amount.
	SetsMoney bool
	// AssumesPrice reports that the price of a similar model may replace a missing one.
	AssumesPrice bool

	countsMoney               bool
	strictMoney, strictTokens bool
	assumesBound              bool // an allowance may replace the bound
}

// ReadLimits examines the rules that apply to a call. statesMoney reports that the caller has set the money of the hold.
func ReadLimits(rules []*ratelimit.Rule, call *ratelimit.ModelCall, statesMoney bool) Limits {
	l := Limits{Rules: rules}
	var asked, needsPrice, needsBound bool
	for _, r := range rules {
		switch {
		case r.Unit == ratelimit.Money:
			l.countsMoney = true
			l.strictMoney = l.strictMoney || r.Strict
			asked = asked || r.Assumes
			needsPrice = needsPrice || r.NeedsCost && !r.Assumes
			needsBound = needsBound || r.Strict && !r.Assumes
		case r.Unit == ratelimit.Tokens || r.Unit.IsClass():
			l.strictTokens = l.strictTokens || r.Strict
		}
	}
	if most := int64(call.MaxMoney); most > 0 {
		own := &ratelimit.Rule{Unit: ratelimit.Money, Size: most, Strict: true, NeedsCost: true, Assumes: asked && !needsPrice}
		l.Rules = append([]*ratelimit.Rule{own}, rules...)
		l.countsMoney = true
		l.strictMoney = true
		needsBound = needsBound || !own.Assumes
	}
	l.SetsMoney = l.countsMoney && !statesMoney
	l.strictMoney = l.strictMoney && l.SetsMoney && !call.Free
	l.AssumesPrice = asked && !needsPrice && l.SetsMoney && !call.Free
	l.assumesBound = asked && !needsBound && l.strictMoney
	return l
}

// IsBounded reports whether a strict limit or ModelCall.MaxMoney bounds the call.
func (l *Limits) IsBounded() bool { return l.strictMoney || l.strictTokens }

// Estimates reports whether a limit with a unit gets an estimate from the call, and no upper bound.
func (l *Limits) Estimates(unit ratelimit.Unit) bool {
	if unit == ratelimit.Money {
		return l.SetsMoney && !l.strictMoney
	}
	return (unit == ratelimit.Tokens || unit.IsClass()) && !l.strictTokens
}
