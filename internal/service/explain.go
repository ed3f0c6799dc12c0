package service

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/cluster/denial"
	"github.com/openclaw/clawd/internal/cluster/telemetry"
	"github.com/openclaw/clawd/internal/core/bucket"
	"github.com/openclaw/clawd/internal/service/translate"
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
		Node: s.Name(), At: translate.Time(s.Now().Wall), State: state,
		Policies: s.matches(q.Tenant, q.Agent, &state), Degraded: s.Degraded(),
	}
	seen := s.rememberedDenial(telemetry.Agent{Tenant: q.Tenant, Name: q.Agent})
	if x.LastDenial, err = s.lastDenial(q.Tenant, q.Agent, &seen); err != nil {
		return wire.Explanation{}, err
	}
	x.Why = append(teamText(&state), s.why(&x, q, &seen)...)
	x.Why = append(x.Why, s.addEpisodes(ctx, &x)...)
	if a := state.Assignment; a != nil && a.Problem != "" {
		x.Why = append(x.Why, fmt.Sprintf("The assignment of the policy %q %s.", a.Policy, a.Problem))
	}
	x.Why = append(x.Why, s.shadowTexts(&state)...)
	if seen.IgnoredLimits > 0 {
		x.Why = append(x.Why, ignoredText(&seen, &state))
	}
	for i := range state.Limits {
		s.nameHolders(&state.Limits[i])
		x.Why = append(x.Why, leftText(&state.Limits[i])+rightsText(&state.Limits[i]))
	}
	return x, nil
}

// shadowTexts says how often the shadow limits of an agent would have denied it.
func (s *Service) shadowTexts(a *wire.Agent) (texts []string) {
	for i := range a.Limits {
		label := labelOf(&a.Limits[i])
		if calls := s.Shadows.Of(a.Tenant, label, a.Agent); calls > 0 && a.Limits[i].Shadow {
			texts = append(texts, fmt.Sprintf("On this node, the shadow limit %q would have denied %d call%s.", label, calls, plural(int(min(calls, 2)))))
		}
	}
	return texts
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
	if state.Assigned {
		out = append(out, wire.PolicyMatch{Name: state.Policy.Name, InForce: true, Reason: "it is assigned to the agent"})
	}
	for i := range list {
		if state.Assigned && list[i].Name == state.Policy.Name {
			continue
		}
		m := wire.PolicyMatch{
			Name: list[i].Name, Match: list[i].Match, InForce: len(out) == 0,
			Reason: "a policy earlier in this list is more specific",
		}
		switch {
		case state.Assigned, inline && state.Assignment != nil:
			m.Reason = "an assignment wins over patterns"
		case i == 0 && inline:
			m.Reason = "it has inline: request, so the limit that callers send replaces it"
		case i == 0 && exact[0]:
			m.Reason = "it has the name of the agent"
		case i == 0:
			m.Reason = "its pattern is the most specific one: the longest literal prefix wins, then the fewest wildcards, " +
				"then the smallest name"
		case exact[0]:
			m.Reason = "the policy with the name of the agent wins over patterns"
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

// rememberedDenial returns the last denial of an agent on this node. Its Count is 0 if there was none
// since the agent's deletion.
func (s *Service) rememberedDenial(a telemetry.Agent) telemetry.Denial {
	d, _ := s.Telemetry.Denials.Last(a)
	if s.LastDeletion(a.Tenant, a.Name) > d.Deleted {
		return telemetry.Denial{IgnoredLimits: d.IgnoredLimits, IgnoredLimit: d.IgnoredLimit}
	}
	return d
}

// lastDenial is what this node remembers, and whether the same request would
// pass now.
func (s *Service) lastDenial(tenant, agent string, d *telemetry.Denial) (*wire.LastDenial, error) {
	if d.Count == 0 {
		return nil, nil
	}
	now := s.Now()
	out := &wire.LastDenial{
		At: translate.Time(d.Wall), AgeMS: max(0, now.Mono-d.Mono) / int64(time.Millisecond),
		Tokens: d.Tokens / ratelimit.Token, Remaining: d.Remaining / d.Unit.Scale(),
		Policy: d.Policy, RetryAfterMS: millisUp(d.RetryAfter), Count: d.Count,
		Cause: denial.Rows[d.Cause].Name, Detail: d.Detail, Pool: d.Pool,
	}
	if !denial.Rows[d.Cause].Replayable || s.replica.Buckets.Stops.Of(tenant, agent) != nil {
		return out, nil
	}
	again := ratelimit.Request{
		Tenant: tenant, Agent: agent, Session: d.Session, ModelName: d.Model, Provider: d.Provider,
		Tokens: d.Tokens, Calls: d.Calls, ModelCalls: d.ModelCalls, Money: d.Money, Classes: d.Classes, Inline: d.Inline,
	}
	if d.Unit == ratelimit.Concurrency {
		again.Holds = ratelimit.Token
	}
	v, err := s.replica.Explain(now, &again)
	if full, ok := errors.AsType[*bucket.TooManySessionsError](err); ok { // The denied call has left no session behind.
		out.Passes, out.PassesInMS = new(false), new(millisUp(full.Wait))
		return out, nil
	}
	if err != nil {
		return nil, translate.Error(err)
	}
	if wasInline := d.Inline.Capacity > 0; wasInline != (v.Buckets[0].Inline || v.Decision.ListsInline()) {
		return out, nil // another limit decides now
	}
	wait := millisUp(v.RetryAfter)
	out.Passes, out.PassesInMS = &v.WouldAllow, &wait
	return out, nil
}

// why puts an explanation into words, most important first.
func (s *Service) why(x *wire.Explanation, q *ratelimit.Request, seen *telemetry.Denial) (out []string) {
	a, currency := &x.State, s.replica.Billing.Currency(q.Tenant)
	if a.Stopped != nil {
		out = append(out, stopText(a.Stopped))
	}
	if a.Broken != "" {
		out = append(out, fmt.Sprintf("The chain of policies is broken: %s.", a.Broken))
	}
	out = append(out, s.enforcementTexts(a)...)
	switch {
	case a.Stopped != nil: // No call passes, whatever the limits have left.
	case a.PolicySource == ratelimit.SourcePool: // policyText says all
	case len(a.Limits) > 0:
		out = append(out, limitsVerdict(a, callText(q.Tokens, q.Money, currency)))
	default:
		out = append(out, bucketVerdict(a, q.Tokens/ratelimit.Token))
	}
	for i := range a.Limits {
		if l := &a.Limits[i]; l.Remedy != "" && labelOf(l) != a.Binding {
			out = append(out, fmt.Sprintf("Limit %q has %s left. But %s.", labelOf(l), l.LeftText(), l.Remedy))
		}
	}
	out = append(out, s.reservationTexts(a)...)
	if a.Level < 0 {
		out = append(out, debtText(a, s.replica.Buckets.Waivers.HasAny(a.Tenant, append([]string{a.Policy.Name}, a.Chain...)...)))
	}
	if x.LastDenial != nil {
		out = append(out, denialText(x, seen, currency))
	}
	out = append(out, policyText(x))
	out = append(out, inlineTexts(a)...)
	// A forecast only raises a rate.
	isLowered := a.Policy.Adaptive() && a.Policy.Pool == "" && a.Refill.TokensPerSecond < 0.999*a.Policy.StaticRate()
	if isLowered {
		out = append(out, "Tokens refill at "+rateText(a.Refill.TokensPerSecond)+
			". That is below the policy's rate, because reports about the agent's calls show errors or a queue.")
	} else if a.Refill.Source != "policy" || a.Refill.Pool != "" {
		out = append(out, refillText(&a.Refill))
	}
	adaptsWithoutPool := a.Policy.Adaptive() && a.Policy.Pool == ""
	if adaptsWithoutPool && a.Refill.Source != "owner" && !isLowered {
		out = append(out, adaptationText(a.Refill.Forecast)...)
	}
	lacksPool := a.Refill.Pool == "" && s.RatePool(q.Tenant, q.Agent) == nil // an unused agent has no refill yet
	if name := a.Policy.Pool; name != "" && lacksPool && a.PolicySource != ratelimit.SourceInline {
		out = append(out, fmt.Sprintf("The policy names the pool %q, which does not exist as a rate. Until it does, the agent only has its own rate.",
			name))
	}
	out = append(out, viewText(a))
	if len(x.Degraded) > 0 {
		out = append(out, fmt.Sprintf("This node is degraded: %s.", strings.Join(x.Degraded, "; ")))
	}
	return out
}

// limitsVerdict says what several limits decide about a call.
func limitsVerdict(a *wire.Agent, call string) string {
	at := slices.IndexFunc(a.Limits, func(l wire.LimitState) bool { return labelOf(&l) == a.Binding })
	if at < 0 {
		level, limit := a.Texts(a.Level, a.Limit)
		if a.Unit == ratelimit.Tokens {
			limit = tokensText(a.Limit)
		}
		if a.Limit == ratelimit.MaxTokens {
			return fmt.Sprintf("No limit applies to %s.", call)
		}
		return fmt.Sprintf("The limits allow %s now. The one that is nearest to its end has %s of %s left.", call, level, limit)
	}
	l := &a.Limits[at]
	denies := fmt.Sprintf("Limit %q denies %s now: it has %s left.", a.Binding, call, l.LeftText())
	switch {
	case l.Remedy != "":
		return denies + " But " + l.Remedy + "."
	case forgottenHolder(l) != nil:
		return denies + " A lost node has rights to it: " + forgottenHolder(l).Remedy + "."
	case l.Period == wire.PeriodNone && l.Reason == "":
		return denies + " The call can pass after a top-up."
	case l.Period == wire.PeriodRun && l.Reason == "":
		return denies + " The call can pass in a new run."
	case l.Limit == 0:
		return fmt.Sprintf("Limit %q is 0, so it denies every call until it is raised.", a.Binding)
	case l.Unit == ratelimit.Concurrency:
		return denies + " The call can pass when an open reservation ends."
	case l.RetryAfterMS >= millisUp(ratelimit.Never):
		return fmt.Sprintf("The call exceeds the capacity of limit %q (%s), so it can never be allowed.", a.Binding,
			l.Unit.Text(l.Unit.Amount(l.Limit), l.Currency))
	}
	return fmt.Sprintf("%s The call can pass %s.", denies, inText(l.RetryAfterMS))
}

// bucketVerdict says what the only bucket of an agent decides about the tokens that were asked for, or about any if that is 0.
func bucketVerdict(a *wire.Agent, asked int64) string {
	has := fmt.Sprintf("%d of %s", a.Level, tokensText(a.Limit))
	switch {
	case asked > 0 && a.WouldAllow != nil && *a.WouldAllow:
		return fmt.Sprintf("A call for %s would pass now: the bucket has %s.", tokensText(asked), has)
	case asked > a.Limit:
		return fmt.Sprintf("A call for %s exceeds the capacity of the bucket (%s), so it can never be allowed.", tokensText(asked),
			tokensText(a.Limit))
	case asked > 0:
		return fmt.Sprintf("A call for %s would be denied now: the bucket has %s. The call can pass %s.", tokensText(asked), has,
			inText(a.RetryAfterMS))
	case a.Level >= 1:
		return fmt.Sprintf("The bucket has %s, so a call for up to %s passes now.", has, tokensText(a.Level))
	}
	return fmt.Sprintf("The bucket has %s, so every call is denied. The next token arrives %s.", has, inText(a.RetryAfterMS))
}

// debtText lists the causes of debt. Other nodes and other limits are one only if they have counted something.
// wasWaived reports that the agent's enforcement is off, or has been.
func debtText(a *wire.Agent, wasWaived bool) string {
	text := "The agent is in debt: a settlement or a usage event reported more than was left"
	if sharesWithUsedLimit(a) {
		text = "The agent is in debt under this limit, because the calls under its other limits count here, too"
	}
	if wasWaived {
		text += ", or calls above the limit passed while enforcement was off"
	}
	if nodesOf(a) > 1 {
		text += ", or several nodes allowed calls at the same time"
	}
	return text + "."
}

// callText names a call by its amounts.
func callText(tokens, money int64, currency string) string {
	if tokens <= 0 && money <= 0 {
		return "a call"
	}
	return "a call for " + amountsText(tokens, money, currency)
}

// amountsText names tokens and money. It omits an amount of 0, unless both are.
func amountsText(tokens, money int64, currency string) string {
	var amounts []string
	if tokens > 0 || money <= 0 {
		amounts = append(amounts, ratelimit.Tokens.Text(tokens, ""))
	}
	if money > 0 {
		amounts = append(amounts, ratelimit.Money.Text(money, currency))
	}
	return strings.Join(amounts, " and ")
}

func denialText(x *wire.Explanation, seen *telemetry.Denial, currency string) string {
	d := x.LastDenial
	cause := fmt.Sprintf("with %s left in the limit %q", seen.Unit.Text(seen.Remaining, currency), d.Policy)
	if seen.Inline.Capacity > 0 {
		cause = fmt.Sprintf("with %s left in its limit %s", seen.Unit.Text(seen.Remaining, currency),
			inlineLabel(seen.Inline.Name, &ratelimit.CompileInline(seen.Inline).Policy))
	}
	if d.Pool != "" {
		cause = fmt.Sprintf("for which the pool %q had no room", d.Pool)
	}
	text := fmt.Sprintf("The last denial on this node was %s ago: %s, %s.", spanText(d.AgeMS), callText(seen.Tokens, seen.Money, currency), cause)
	if d.Detail != "" {
		text = fmt.Sprintf("The last denial on this node was %s ago, with the cause %s: %s.", spanText(d.AgeMS), d.Cause, d.Detail)
	}
	switch {
	case !denial.Rows[seen.Cause].Replayable, x.State.Stopped != nil, d.Passes == nil && d.Detail != "":
		return text
	case d.Passes == nil:
		return text + " The latest call had another limit."
	case *d.Passes:
		return text + " The same call would pass now."
	case seen.Unit == ratelimit.Concurrency:
		return text + " It can pass when an open reservation ends."
	case seen.Cause == ratelimit.CauseRights:
		return text + " This node lacked the rights to it."
	case hasPeriod(x.State.Limits, d.Policy, wire.PeriodNone):
		return text + " It needs a top-up."
	case hasPeriod(x.State.Limits, d.Policy, wire.PeriodRun):
		return text + " It can pass in a new run."
	case *d.PassesInMS >= millisUp(ratelimit.Never):
		return text + " The same call can never pass."
	}
	return text + fmt.Sprintf(" It can pass %s, unless other calls come first.", inText(*d.PassesInMS))
}

// policyText says which policy applies, why, and what it limits.
func policyText(x *wire.Explanation) string {
	p, a := &x.State.Policy, &x.State
	var text string
	switch a.PolicySource {
	case ratelimit.SourceInline:
		text = "The limit that callers send with their requests applies, because no stored policy replaces it."
	case ratelimit.SourcePool:
		return "Only the pool of their upstream limits the agent's model calls, because no policy matches the name."
	case ratelimit.SourceExact:
		text = fmt.Sprintf("The policy %q applies, because it has the agent's name.", p.Name)
	case ratelimit.SourceMatch:
		if a.Assigned && a.Assignment != nil {
			text = fmt.Sprintf("The policy %s applies, because it is assigned to the agent.", a.Assignment.Terms())
			break
		}
		text = fmt.Sprintf("The policy %q applies, because its pattern %q matches.", p.Name, p.Match)
		if len(x.Policies) > 1 {
			text += fmt.Sprintf(" It is the most specific of %d matching policies.", len(x.Policies))
		}
	default:
		text = "The default policy of the node applies, because no other policy matches the name."
	}
	switch {
	case p.Capacity > 0 && p.Window != nil:
		text += fmt.Sprintf(" It allows %s per %s.", tokensText(p.Capacity), p.Window.Unit)
	case p.Capacity > 0 && p.OwnAlgorithm() != ratelimit.TokenBucket:
		text += fmt.Sprintf(" It allows %s.", capacityText(p))
	case p.Capacity > 0:
		text += fmt.Sprintf(" Its bucket holds %s.", capacityText(p))
	}
	if parents := a.Chain[min(len(a.Chain), 1):]; len(parents) > 0 {
		text += fmt.Sprintf(` The limits of its parent%s "%s" also apply.`, plural(len(parents)), strings.Join(parents, `" and "`))
	}
	return text
}

// ignoredText says that callers sent a limit that did not count.
func ignoredText(d *telemetry.Denial, a *wire.Agent) string {
	p := ratelimit.CompileInline(d.IgnoredLimit).Policy
	text := fmt.Sprintf("%d call%s sent a limit of %s. This node ignored it, because a stored policy wins.", d.IgnoredLimits,
		plural(int(min(d.IgnoredLimits, 2))), capacityText(&p))
	if a.PolicySource == ratelimit.SourceInline {
		return text + " No policy is stored now."
	}
	if a.Policy.InlineMode != ratelimit.InlinePolicy {
		return text + " The present policy does not state inline: policy."
	}
	return text + " To apply both limits, give the policy inline: both."
}

// capacityText says what a bucket holds and how it refills.
func capacityText(p *ratelimit.Policy) string {
	interval := spanText(int64(p.IntervalSeconds.Float() * 1000))
	if p.OwnAlgorithm() == ratelimit.SlidingWindow {
		return fmt.Sprintf("%s in any %s", tokensText(p.Capacity), interval)
	}
	if p.FixedWindow() && p.WithWindowRefills().RefillRate == ratelimit.Whole(p.Capacity) {
		return fmt.Sprintf("%s in each fixed window of %s", tokensText(p.Capacity), interval)
	}
	return fmt.Sprintf("%s, with a refill of %s every %s", tokensText(p.Capacity), p.RefillRate, interval)
}

func refillText(r *wire.Refill) string {
	rate := "Tokens refill at " + rateText(r.TokensPerSecond)
	if r.Pool != "" {
		rate += fmt.Sprintf(" from the pool %q", r.Pool)
	}
	switch r.Source {
	case "plan":
		return rate + ". This node has planned that rate from its forecast of the demand."
	case "owner":
		return rate + ". Another node has planned that rate for this agent."
	case "fallback":
		return rate + ". That is the static rate, because the forecast is not reliable at present."
	}
	return rate + "."
}

// adaptationText says why an adaptive rate does not follow the demand yet, if that is so.
func adaptationText(f *wire.Forecast) []string {
	switch {
	case f == nil:
		return []string{"The rate has not begun to adapt, because this node has seen no recent call. It needs up to two minutes of calls."}
	case f.AdaptsInSeconds == 0:
		return nil
	case f.Fallback:
		return []string{fmt.Sprintf("The rate adapts again when the forecast has been right for a further %d s.", f.AdaptsInSeconds)}
	}
	return []string{fmt.Sprintf("The rate has not begun to adapt, because the forecast must first prove itself. "+
		"That takes up to %d s of further calls.", f.AdaptsInSeconds)}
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
	nodes := nodesOf(a)
	if nodes == 0 {
		return "No node has reported tokens of this agent recently."
	}
	text := fmt.Sprintf("These numbers include the consumption on %d node%s.", nodes, plural(nodes))
	if a.OvershootBound > 0 {
		text += fmt.Sprintf(" The last report of another node is %s old, so the other nodes have allowed an estimated %s more.",
			spanText(a.StalenessMS), tokensText(a.OvershootBound))
	}
	return text
}

// nodesOf is the number of nodes that have counted tokens of an agent.
func nodesOf(a *wire.Agent) int {
	nodes := map[string]bool{}
	for _, o := range a.Origins {
		nodes[o.Node] = true
	}
	return len(nodes)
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
