package service

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/node/telemetry"
	"github.com/openclaw/clawd/ratelimit"
)

// maxMatches bounds the policies an explanation lists.
const maxMatches = 20

// ExplainAgent implements api.Agents.
func (s *Service) ExplainAgent(ctx context.Context, q *ratelimit.Request) (wire.Explanation, error) {
	if err := s.surveyRights(ctx, q); err != nil {
		return wire.Explanation{}, err
	}
	state, err := s.Explain(ctx, q)
	if err != nil {
		return wire.Explanation{}, err
	}
	x := wire.Explanation{
		Node: s.Name(), At: instantText(s.Now().Wall), State: state,
		Policies: s.matches(q.Tenant, q.Agent, &state), Degraded: s.Degraded(),
	}
	seen, _ := s.Telemetry.Denials.Last(telemetry.Agent{Tenant: q.Tenant, Name: q.Agent})
	if x.LastDenial, err = s.lastDenial(q.Tenant, q.Agent, &seen); err != nil {
		return wire.Explanation{}, err
	}
	x.Why = s.why(&x, q.Tokens/ratelimit.Token)
	if seen.IgnoredLimits > 0 {
		x.Why = append(x.Why, ignoredText(&seen, &state))
	}
	for i := range state.Limits {
		s.nameHolders(&state.Limits[i])
		x.Why = append(x.Why, leftText(&state.Limits[i])+rightsText(&state.Limits[i]))
	}
	return x, nil
}

// matches lists the policies that match an agent and says what puts each in
// its place.
func (s *Service) matches(tenant, agent string, state *wire.Agent) []wire.PolicyMatch {
	list, exact := s.replica.Config.PoliciesOf(tenant, agent, maxMatches)
	var out []wire.PolicyMatch
	inline := state.PolicySource == ratelimit.SourceInline
	if inline {
		out = append(out, wire.PolicyMatch{Name: state.Policy.Name, InForce: true, Reason: "callers send this limit with their requests"})
	}
	for i := range list {
		m := wire.PolicyMatch{
			Name: list[i].Name, Match: list[i].Match, InForce: i == 0 && !inline,
			Reason: "an earlier one of this list wins: a longer literal prefix, then fewer wildcards, then the smaller name",
		}
		switch {
		case i == 0 && inline:
			m.Reason = "it has allow_inline, so the limit that callers send replaces it"
		case i == 0 && exact[0]:
			m.Reason = "it is for just this name"
		case i == 0:
			m.Reason = "of the patterns that match, its literal prefix is the longest, then its wildcards are the fewest, " +
				"then its name is the smallest"
		case exact[0]:
			m.Reason = "the policy for just this name wins over patterns"
		}
		out = append(out, m)
	}
	if len(out) == 0 {
		out = append(out, wire.PolicyMatch{
			Name: state.Policy.Name, InForce: true, Reason: "no policy matches the name; this is the node's default",
		})
	}
	return out
}

// lastDenial is what this node remembers, and whether the same request would
// pass now.
func (s *Service) lastDenial(tenant, agent string, d *telemetry.Denial) (*wire.LastDenial, error) {
	if d.Count == 0 {
		return nil, nil
	}
	now := s.Now()
	out := &wire.LastDenial{
		At: instantText(d.Wall), AgeMS: max(0, now.Mono-d.Mono) / int64(time.Millisecond),
		Tokens: d.Tokens / ratelimit.Token, Remaining: d.Remaining / ratelimit.Token,
		Policy: d.Policy, RetryAfterMS: millisUp(d.RetryAfter), Count: d.Count,
	}
	again := ratelimit.Request{Tenant: tenant, Agent: agent, Tokens: d.Tokens, Calls: d.Calls, Money: d.Money}
	if d.Unit == ratelimit.Concurrency {
		again.Holds = ratelimit.Token
	}
	v, err := s.replica.Explain(now, &again)
	if err != nil {
		return nil, apiError(err)
	}
	if d.Inline != v.Buckets[0].Inline {
		return out, nil // another limit decides now
	}
	wait := millisUp(v.RetryAfter)
	out.Passes, out.PassesInMS = &v.WouldAllow, &wait
	return out, nil
}

// why puts an explanation into words, most important first.
func (s *Service) why(x *wire.Explanation, asked int64) []string {
	a := &x.State
	var out []string
	say := func(format string, args ...any) { out = append(out, fmt.Sprintf(format, args...)) }
	binds := bindingLimit(a)
	if a.Stopped != nil {
		say("%s", stopText(a.Stopped))
	}
	switch {
	case a.Broken != "":
		say("The chain of policies is broken: %s.", a.Broken)
	case binds != nil && binds.Limit == 0:
		say("Limit %s is 0: it denies every call until it is raised.", a.Binding)
	case binds != nil:
		say("Limit %s denies %s now: %s of %s%s left; it would pass %s.", a.Binding, askedText(asked), binds.Remaining, binds.Limit,
			unitText(binds.Unit), inText(binds.RetryAfterMS))
	case len(a.Limits) > 0 && asked > 0 && a.WouldAllow != nil && *a.WouldAllow:
		say("%s would pass now: none of %d limits denies them.", tokensText(asked), len(a.Limits))
	case len(a.Limits) > 0:
		say("None of %d limits denies a call now; the nearest that counts tokens has %d of %d left.", len(a.Limits), a.Level, a.Limit)
	case a.WouldAllow != nil && *a.WouldAllow:
		say("%s would pass now: %d of %d are in the bucket.", tokensText(asked), a.Level, a.Limit)
	case a.WouldAllow != nil && asked > a.Limit:
		say("%s never pass: the bucket holds %d at most.", tokensText(asked), a.Limit)
	case a.WouldAllow != nil:
		say("%s would be denied now: %d of %d are in the bucket; they can be had %s.", tokensText(asked), a.Level, a.Limit,
			inText(a.RetryAfterMS))
	case a.Level >= 1:
		say("The bucket holds %d of %d tokens: up to so many pass now.", a.Level, a.Limit)
	default:
		say("The bucket holds %d of %d tokens: everything is denied; the next token can be had %s.", a.Level, a.Limit, inText(a.RetryAfterMS))
	}
	if a.Level < 0 {
		say("It is in debt: tokens were taken at other nodes before this one heard of them, and the refill pays them back first.")
	}
	if d := x.LastDenial; d != nil {
		out = append(out, denialText(d))
	}
	out = append(out, policyText(x))
	say("%s", refillText(&a.Refill))
	if name := a.Policy.Pool; name != "" && a.Refill.Pool == "" && x.State.PolicySource != ratelimit.SourceInline {
		say("The policy draws on pool %q, which does not exist: until it does, nothing is shared or lent.", name)
	}
	if text := viewText(a); text != "" {
		out = append(out, text)
	}
	if len(x.Degraded) > 0 {
		say("This node is degraded: %s.", strings.Join(x.Degraded, "; "))
	}
	return out
}

func denialText(d *wire.LastDenial) string {
	text := fmt.Sprintf("This node denied it last %s ago: %s asked, %d left.", spanText(d.AgeMS), tokensText(d.Tokens), d.Remaining)
	switch {
	case d.Passes == nil:
		return text + fmt.Sprintf(" Limit %q decided, which the last call did not use.", d.Policy)
	case *d.Passes:
		return text + " The same would pass now."
	}
	return text + fmt.Sprintf(" The same passes %s if nobody takes tokens meanwhile.", inText(*d.PassesInMS))
}

func policyText(x *wire.Explanation) string {
	p := &x.State.Policy
	limit := limitText(x)
	switch x.State.PolicySource {
	case ratelimit.SourceInline:
		return fmt.Sprintf("Callers send the limit with their requests, and no stored policy replaces it: %s.", limit)
	case ratelimit.SourceExact:
		return fmt.Sprintf("Policy %q is in force, since it is for just this name: %s.", p.Name, limit)
	case ratelimit.SourceMatch:
		also := ""
		if more := len(x.Policies) - 1; more > 0 {
			also = fmt.Sprintf("; it goes before %d more that match", more)
		}
		return fmt.Sprintf("Policy %q is in force, since its pattern %q matches%s: %s.", p.Name, p.Match, also, limit)
	}
	return fmt.Sprintf("No policy matches the name, so the node's default is in force: %s.", limit)
}

// ignoredText says that callers sent a limit that did not count.
func ignoredText(d *telemetry.Denial, a *wire.Agent) string {
	p := ratelimit.CompileInline(d.IgnoredLimit).Policy
	text := fmt.Sprintf("%d call%s sent a limit of %s, which this node ignored: a stored policy wins.", d.IgnoredLimits,
		plural(int(min(d.IgnoredLimits, 2))), capacityText(&p))
	if a.PolicySource == ratelimit.SourceInline {
		return text + " None is stored now."
	}
	return text + " Set allow_inline in the policy to let callers replace it."
}

// capacityText says what a bucket holds and how it refills.
func capacityText(p *ratelimit.Policy) string {
	if p.FixedWindow() && p.RefillRate == ratelimit.Whole(p.Capacity) {
		return fmt.Sprintf("%d tokens in each fixed window of %s", p.Capacity, spanText(int64(p.IntervalSeconds.Float()*1000)))
	}
	return fmt.Sprintf("%d tokens, refilled at %s in %s", p.Capacity, p.RefillRate, spanText(int64(p.IntervalSeconds.Float()*1000)))
}

// bindingLimit is the limit to wait for, nil when none of several denies.
func bindingLimit(a *wire.Agent) *wire.LimitState {
	for i := range a.Limits {
		l := &a.Limits[i]
		if a.Binding == l.Policy+"/"+l.Name || a.Binding == l.Policy && l.Name == "capacity" {
			return l
		}
	}
	return nil
}

func askedText(asked int64) string {
	if asked == 0 {
		return "a call"
	}
	return tokensText(asked)
}

func unitText(u ratelimit.Unit) string {
	switch u {
	case ratelimit.Money:
		return ""
	case ratelimit.Concurrency:
		return " holds"
	}
	return " " + u.String()
}

// limitText says what the policy in force limits.
func limitText(x *wire.Explanation) string {
	p, a := &x.State.Policy, &x.State
	var parts []string
	switch {
	case p.Capacity > 0 && p.Window != nil:
		parts = append(parts, fmt.Sprintf("%d tokens in each %s", p.Capacity, p.Window.Unit))
	case p.Capacity > 0:
		parts = append(parts, capacityText(p))
	}
	if n := len(p.Limits); n > 0 {
		parts = append(parts, fmt.Sprintf("%d limit%s more", n, plural(n)))
	}
	if len(a.Chain) > 1 {
		parts = append(parts, "those of "+strings.Join(a.Chain[1:], " and ")+" above it")
	}
	return strings.Join(parts, "; ")
}

func refillText(r *wire.Refill) string {
	rate := "Tokens come back at " + rateText(r.TokensPerSecond)
	if r.Pool != "" {
		rate += fmt.Sprintf(" out of pool %q", r.Pool)
	}
	switch r.Source {
	case "plan":
		return rate + ", as this node's forecast of the demand has it."
	case "owner":
		return rate + ", as the node that plans for this agent has decided."
	case "fallback":
		return rate + ": the forecast is not trusted at present, so the static rate is used."
	}
	return rate + ", as the policy says."
}

// rateText is a rate in the unit in which it is not a fraction.
func rateText(perSecond float64) string {
	switch {
	case perSecond >= 1 || perSecond == 0:
		return fmt.Sprintf("%.4g a second", perSecond)
	case perSecond >= 1.0/60:
		return fmt.Sprintf("%.4g a minute", perSecond*60)
	}
	return fmt.Sprintf("%.4g an hour", perSecond*3600)
}

// viewText describes the data on which the answer is based.
func viewText(a *wire.Agent) string {
	if len(a.Origins) == 0 {
		return "No consumption is on record."
	}
	nodes := map[string]bool{}
	for _, o := range a.Origins {
		nodes[o.Node] = true
	}
	text := fmt.Sprintf("Consumption of %d node%s is counted", len(nodes), plural(len(nodes)))
	if a.OvershootBound > 0 {
		return text + fmt.Sprintf("; the view of the others is %s old, and up to %s may have been admitted there unseen.",
			spanText(a.StalenessMS), tokensText(a.OvershootBound))
	}
	return text + "; nothing may have been admitted elsewhere unseen."
}

func tokensText(n int64) string { return fmt.Sprintf("%d token%s", n, plural(int(min(n, 2)))) }

func plural(n int) string {
	if n == 1 {
		return ""
	}
	return "s"
}

// inText formats a time relative to now.
func inText(ms int64) string {
	if ms >= millisUp(ratelimit.Never) {
		return "never"
	}
	return "in " + spanText(ms)
}

// spanText is a time span as a person says it, in its two largest units.
func spanText(ms int64) string {
	switch d := time.Duration(ms) * time.Millisecond; {
	case d < time.Second:
		return fmt.Sprintf("%d ms", ms)
	case d < time.Minute:
		return fmt.Sprintf("%.4g s", d.Round(100*time.Millisecond).Seconds())
	case d < time.Hour:
		return twoUnits(d, time.Minute, "min", time.Second, "s")
	case d < 24*time.Hour:
		return twoUnits(d, time.Hour, "h", time.Minute, "min")
	default:
		return twoUnits(d, 24*time.Hour, "d", time.Hour, "h")
	}
}

func twoUnits(d, large time.Duration, largeName string, small time.Duration, smallName string) string {
	d = d.Round(small)
	text := fmt.Sprintf("%d %s", d/large, largeName)
	if rest := d % large / small; rest > 0 {
		text += fmt.Sprintf(" %d %s", rest, smallName)
	}
	return text
}

// instantText is a wall clock's ms in RFC 3339.
func instantText(wall int64) string {
	return time.UnixMilli(wall).UTC().Format("2006-01-02T15:04:05.000Z07:00")
}
