package service

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/rating"
)

// Each figure of a summary equals the sum of the events, with more agents than a ranking keeps in memory.
func TestSummaryAddsUpTheEvents(t *testing.T) {
	u := newRestUser(t)
	u.send(200, "PUT usage/closing", `{"days":9}`)
	u.send(201, "PUT prices/m*", `{"currency":"USD","input_per_million":"1000000","effective_from":"2020-01-01T00:00:00Z"}`)
	u.send(201, "PUT policies/team", `{"capacity":1000,"window":{"unit":"month"}}`)
	u.send(201, "PUT policies/members", `{"match":"a1*","parent":"team"}`)
	const days = 5
	first := time.Now().UTC().AddDate(0, 0, -days-1)
	want := make(map[string][days]wire.Money)
	var events []string
	random := rand.New(rand.NewPCG(1, 2))
	for i := range 400 {
		agent, model, day, dollars := fmt.Sprint("a", random.IntN(40)), fmt.Sprint("m", random.IntN(6)), random.IntN(days), 1+random.IntN(999)
		team := map[bool]string{true: "team"}[strings.HasPrefix(agent, "a1")]
		for _, name := range []string{"all", agent, model, team} {
			sums := want[name]
			sums[day] += wire.Money(dollars) * rating.Unit
			want[name] = sums
		}
		events = append(events, fmt.Sprintf(`{"event_id":"%d","agent":%q,"model":%q,"input_tokens":%d,"occurred_at":%q}`,
			i, agent, model, dollars, first.AddDate(0, 0, day).Format(time.RFC3339)))
	}
	events = append(events, `{"event_id":"x","agent":"a1","model":"x","input_tokens":7,"occurred_at":"`+first.Format(time.RFC3339)+`"}`)
	u.send(200, "POST usage", `{"events":[`+strings.Join(events, ",")+`]}`)

	period := "from=" + first.Format(time.DateOnly) + "&to=" + first.AddDate(0, 0, days-1).Format(time.DateOnly)
	_, s := call[wire.UsageSummary](u, http.MethodGet, "/v1/usage/summary?limit=3&"+period, nil)
	total := func(name string) (sum wire.Money) {
		for _, amount := range want[name] {
			sum += amount
		}
		return sum
	}
	if s.Total != total("all") || [days]wire.Money(s.Daily) != want["all"] || s.Usage.Requests != 401 {
		t.Errorf("%+v, want %v", s, want["all"])
	}
	for prefix, r := range map[string]wire.Ranking{"a": s.Agents, "m": s.Models, "team": s.Parents} {
		for rank, it := range r.Items {
			above := 0
			for name := range want {
				if name != "all" && strings.HasPrefix(name, prefix) && total(name) > *it.Amount {
					above++
				}
			}
			if *it.Amount != total(it.Name) || [days]wire.Money(it.Daily) != want[it.Name] || prefix != "team" && above != rank ||
				it.Incomplete != (it.Name == "a1" || it.Name == "team") {
				t.Errorf("rank %d is %+v; %d have more, and it has %v", rank, it, above, want[it.Name])
			}
		}
	}
	for day := range days {
		leader := s.Agents.DayLeaders[day]
		for i := range 40 {
			if other := want[fmt.Sprint("a", i)][day]; other > leader.Amount || leader.Amount != want[leader.Name][day] {
				t.Errorf("the leader of day %d is %+v, and a%d has %v", day, leader, i, other)
			}
		}
	}
	if s.Agents.Count != 40 || len(s.Agents.Items) != 3 || s.Models.Count != 7 || s.Parents.Count != 2 {
		t.Errorf("%+v", s)
	}
	if lacks := s.Unpriced.Items; len(lacks) != 1 || lacks[0].Name != "x" || lacks[0].InputTokens != 7 || lacks[0].Amount != nil {
		t.Errorf("the total lacks %+v", lacks)
	}
}
