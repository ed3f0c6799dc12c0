package main

import (
	"fmt"
	"slices"
	"time"

	"github.com/openclaw/clawd/internal/cli/trace"
	"github.com/openclaw/clawd/ratelimit"
)

// scene is one recording with its requests, their times and its policy.
type scene struct {
	name     string
	unit     string
	policy   ratelimit.Policy
	limit    ratelimit.Limit
	arrivals []arrival
}

type arrival struct {
	at     time.Duration // since the start, sped up
	scene  *scene
	agent  string
	tokens int64
}

// loadScenes reads the recordings and gives each a policy that denies a part of its traffic. A limit that is never
// reached would show nothing.
func loadScenes(o options) ([]*scene, error) {
	chat, err := loadScene("chat", "LLM tokens", o.chat, o)
	if err != nil {
		return nil, err
	}
	agents, err := loadScene("agent", "requests", o.agents, o)
	if err != nil {
		return nil, err
	}
	if err := chat.setPolicy(o, 0.65, 3); err != nil {
		return nil, err
	}
	if err := agents.setPolicy(o, 0.60, 4); err != nil {
		return nil, err
	}
	return []*scene{chat, agents}, nil
}

// loadScene reads a file of request counts. A request costs the mean tokens of its second, or 1 if the file has no tokens.
func loadScene(name, unit, file string, o options) (*scene, error) {
	r, err := (&trace.Source{File: file, Format: trace.Counts}).Read()
	if err != nil {
		return nil, err
	}
	s := &scene{name: name, unit: unit}
	for _, q := range r.Requests {
		begin := time.Duration(q.At)
		if begin >= o.span {
			break
		}
		agent := name
		if id := r.Agents[q.Agent]; id != "" {
			agent = name + ":" + id
		}
		for i := range q.Count { // spread evenly over the second
			at := begin + time.Duration(i)*time.Second/time.Duration(q.Count)
			s.arrivals = append(s.arrivals, arrival{time.Duration(float64(at) / o.speedup), s, agent, max(q.Tokens, 1)})
		}
	}
	if len(s.arrivals) == 0 {
		return nil, fmt.Errorf("%s: nothing happens in the first %v", file, o.span)
	}
	slices.SortStableFunc(s.arrivals, func(a, b arrival) int { return int(a.at - b.at) })
	return s, nil
}

// setPolicy gives an agent a share of the mean rate of the most active one, and a burst of a few seconds.
func (s *scene) setPolicy(o options, share float64, burst float64) error {
	asked := make(map[string]int64)
	var largest int64
	for _, a := range s.arrivals {
		asked[a.agent] += a.tokens
		largest = max(largest, a.tokens)
	}
	var most int64
	for _, n := range asked {
		most = max(most, n)
	}
	seconds := o.span.Seconds() / o.speedup
	rate := int64(share*float64(most)/seconds) + 1
	s.policy = ratelimit.Policy{
		Name: s.name, Match: s.name + "*",
		Capacity:   max(int64(burst*float64(rate)), largest),
		RefillRate: ratelimit.Whole(rate), IntervalSeconds: ratelimit.Whole(1),
	}
	if err := s.policy.Validate(); err != nil {
		return err
	}
	s.limit = s.policy.Limit()
	return nil
}
