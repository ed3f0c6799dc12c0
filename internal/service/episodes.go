package service

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/cluster/episode"
	"github.com/openclaw/clawd/internal/core/hold"
	"github.com/openclaw/clawd/internal/format/shell"
	"github.com/openclaw/clawd/internal/service/decide"
	"github.com/openclaw/clawd/internal/service/translate"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/rating"
)

// maxEpisodes bounds the episodes of one agent in an explanation. One limit can cause 672 in seven days.
const maxEpisodes = 1000

func (s *Service) denialsAge() time.Duration { return cmp.Or(s.DenialsAge, episode.Retention) }

// keptEpisodes selects episodes of this node, without those of deleted agents that wait for ForgetNames.
func (s *Service) keptEpisodes(tenant, agent string, since int64) []episode.Episode {
	return slices.DeleteFunc(s.Telemetry.Episodes.Select(tenant, agent, since), func(e episode.Episode) bool {
		return s.LastDeletion(tenant, e.Agent) > e.Deleted
	})
}

// agentEpisode is an episode in the answer of a node.
type agentEpisode struct {
	limitCause
	First  int64  `json:"first"`
	Last   int64  `json:"last"`
	Count  uint64 `json:"count"`
	Tokens int64  `json:"tokens,omitempty"` // µtok
	Money  int64  `json:"money,omitempty"`
}

func (s *Service) episodesOf(tenant, agent string) (list []agentEpisode) {
	for _, e := range s.keptEpisodes(tenant, agent, s.Now().Wall-s.denialsAge().Milliseconds()) {
		list = append(list, agentEpisode{limitCause{e.Limit, e.Cause}, e.First, e.Last, e.Count, e.Tokens, e.Money})
	}
	return latestEpisodes(list)
}

func latestEpisodes(list []agentEpisode) []agentEpisode {
	slices.SortFunc(list, func(a, b agentEpisode) int {
		return cmp.Or(cmp.Compare(b.Last, a.Last), cmp.Compare(a.Limit, b.Limit), cmp.Compare(a.Cause, b.Cause))
	})
	return list[:min(len(list), maxEpisodes)]
}

// mergeEpisodes joins the episodes of all nodes as if one node had seen all denials. The latest comes first.
func mergeEpisodes(all []agentEpisode) (merged []agentEpisode) {
	slices.SortFunc(all, func(a, b agentEpisode) int { return cmp.Compare(a.First, b.First) })
	latest := make(map[limitCause]int)
	for _, e := range all {
		at, found := latest[e.limitCause]
		if !found || e.First-merged[at].Last > episode.Gap.Milliseconds() {
			latest[e.limitCause] = len(merged)
			merged = append(merged, e)
			continue
		}
		sum := &merged[at]
		sum.Last = max(sum.Last, e.Last)
		sum.Count += e.Count
		sum.Tokens += e.Tokens
		sum.Money += e.Money
	}
	return latestEpisodes(merged)
}

// addEpisodes adds what all nodes remember of an agent's denials to an explanation, and returns it in words.
func (s *Service) addEpisodes(ctx context.Context, x *wire.Explanation) (texts []string) {
	a := &x.State
	query := refusalsQuery{Tenant: a.Tenant, Agent: []byte(a.Agent), Policies: append([]string{a.Policy.Name}, a.Chain...)}
	if a.PolicySource == ratelimit.SourceInline {
		query.Policies = append(query.Policies, decide.InlineParts[:]...)
	}
	answers, unanswered := s.askForRefusals(ctx, &query)
	var all []agentEpisode
	for _, answer := range answers {
		all = append(all, answer.Episodes...)
		x.EpisodesLostUntil = max(x.EpisodesLostUntil, wire.Time(answer.LostUntil))
	}
	x.Unanswered = unanswered
	var expired agentEpisode
	for _, e := range mergeEpisodes(all) {
		shown := wire.Episode{Limit: e.Limit, Cause: e.Cause, First: wire.Time(e.First), Last: wire.Time(e.Last), Count: e.Count}
		if e.Cause == episode.CauseExpired {
			shown.Tokens = e.Tokens / ratelimit.Token
			if e.Money > 0 {
				shown.Money = rating.Nano(e.Money).String()
			}
			expired.Count, expired.Tokens, expired.Money = expired.Count+e.Count, expired.Tokens+e.Tokens, expired.Money+e.Money
		} else if x.LastDenial == nil {
			x.LastDenial = &wire.LastDenial{
				At: translate.Time(e.Last), AgeMS: max(s.Now().Wall-e.Last, 0), Policy: e.Limit, Cause: e.Cause, Count: e.Count,
				FromEpisode: true,
			}
			texts = append(texts, pastDenialText(x.LastDenial))
		}
		x.Episodes = append(x.Episodes, shown)
	}
	if expired.Count > 0 {
		texts = append(texts, expiredText(&expired, s.replica.Billing.Currency(a.Tenant)))
	}
	if x.EpisodesLostUntil != 0 {
		texts = append(texts, fmt.Sprintf("Denials before %s may be missing here, because the policy has denied too many other agents.",
			translate.Time(int64(x.EpisodesLostUntil))))
	}
	if len(unanswered) > 0 {
		texts = append(texts, fmt.Sprintf("Denials on these nodes are missing here, because they did not answer: %s.", strings.Join(unanswered, ", ")))
	}
	return texts
}

func pastDenialText(d *wire.LastDenial) string {
	by := ""
	if d.Policy != "" {
		by = fmt.Sprintf(" by %q", d.Policy)
	}
	return fmt.Sprintf("A call was last denied %s ago%s, with the cause %s.", spanText(d.AgeMS), by, d.Cause)
}

func expiredText(sum *agentEpisode, currency string) string {
	return fmt.Sprintf("Reservations that expired without a settlement in the last seven days: %d. They count as %s, "+
		"unless a settlement followed within %s.", sum.Count, amountsText(sum.Tokens, sum.Money, currency),
		spanText(hold.SettleAfterExpiry.Milliseconds()))
}

// reservationTexts says what the open reservations of an agent hold.
func (s *Service) reservationTexts(a *wire.Agent) []string {
	open, _ := s.replica.Holds.List(s.Now(), a.Tenant, a.Agent, hold.ID{}, math.MaxInt)
	if len(open) == 0 {
		return nil
	}
	var tokens, money int64
	firstExpiry := open[0].Expires
	for i := range open {
		tokens += open[i].Charged
		money += int64(open[i].Money.Charged)
		firstExpiry = min(firstExpiry, open[i].Expires)
	}
	return []string{fmt.Sprintf("Open reservations: %d, which hold %s. Unless it is settled, the first one expires %s. To list them, run: %s",
		len(open), amountsText(tokens, money, s.replica.Billing.Currency(a.Tenant)), inText(max(firstExpiry-s.Now().Wall, 0)),
		shell.Command("clawd hold list", a.Agent))}
}
