package main

import (
	"cmp"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/format/literal"
)

// queuedAgents is how many agents of a queue are shown without --top.
const queuedAgents = 20

// autoCapacity is the value of --capacity that sets the member learn_slots.
const autoCapacity = "auto"

// limitsNothingText is the warning about a pool that lets all requests of middlewares pass.
func limitsNothingText(p *client.Pool) string {
	return fmt.Sprintf("the pool %[1]s gets requests of middlewares, and limits none of them: "+
		"run clawd pool set %[1]s --upstream %[2]s --capacity auto, or state a number of slots", printable(p.Name), printable(p.Upstream))
}

// writeQueue shows a pool that has an upstream.
func (c *cli) writeQueue(w io.Writer, p *client.PoolState) error {
	q := p.Queue
	var b strings.Builder
	fmt.Fprintf(&b, "name        %s\n", printable(p.Name))
	fmt.Fprintf(&b, "upstream    %s, %s\n", printable(p.Upstream), printable(cmp.Or(p.Models, "all models")))
	total := wire.QueuedModel{Slots: q.Slots, KeepsRoom: q.KeepsRoom, TokensPerMinute: q.TokensPerMinute, RequestsPerMinute: q.RequestsPerMinute}
	fmt.Fprintf(&b, "capacity    %s\n", capacityText(&total))
	if l := q.LearnedSlots; l != nil {
		fmt.Fprintf(&b, "learned     %s: %s\n", learnedSlotsText(l.Slots), printable(l.Detail))
	}
	if q.LimitsNothing {
		fmt.Fprintf(&b, "%s     %s\n", c.coloured("warning", yellow), limitsNothingText(&p.Pool))
	}
	for _, m := range q.Models {
		if m.Model == "" && len(q.Models) == 1 { // The requests of middlewares name no model.
			continue
		}
		fmt.Fprintf(&b, "model       %s: %d running, %d waiting; capacity %s\n", printable(cmp.Or(m.Model, "others")), m.Running, m.Waiting, capacityText(&m))
	}
	fmt.Fprintf(&b, "now         %d running, %d waiting, longest wait %s\n", q.Running, q.Waiting, millisText(q.LongestWaitMS))
	if q.Started == 0 {
		fmt.Fprintf(&b, "calls       none so far: the pool takes the calls to /%s of a sidecar, and of middlewares with that upstream\n", printable(p.Upstream))
	} else {
		fmt.Fprintf(&b, "calls       %d started after %s on average, %d refused by the pool, %d rejected by the upstream\n",
			q.Started, millisText(int64(1000*q.WaitedSeconds/float64(q.Started))), q.Refused, q.Rejected)
	}
	fmt.Fprintf(&b, "node        %s keeps the queue\n", printable(q.Node))
	if _, err := io.WriteString(w, b.String()); err != nil || len(q.Agents) == 0 {
		return err
	}
	_, _ = fmt.Fprintln(w)
	t := newTable("agent", "team", "running", "waiting", "longest wait")
	for _, a := range q.Agents {
		t.add(text(a.Agent), text(a.Team), num(strconv.Itoa(a.Running)), num(strconv.Itoa(a.Waiting)), num(millisText(a.LongestWaitMS)))
	}
	return c.showTable(t)
}

func learnedSlotsText(slots int) string {
	if slots == 0 {
		return "no limit yet"
	}
	return counted(slots, "slot")
}

func millisText(ms int64) string {
	return (time.Duration(ms) * time.Millisecond).Round(100 * time.Millisecond).String()
}

// boundsText is the capacity that a pool with an upstream states.
func boundsText(p *client.Pool) string {
	stated := capacityText(&wire.QueuedModel{Slots: int(p.MaxCalls), TokensPerMinute: 60 * p.CapacityPerSecond.Float()})
	switch {
	case p.LearnSlots && p.CapacityPerSecond == 0:
		return autoCapacity
	case p.LearnSlots:
		return autoCapacity + ", " + stated
	case p.MaxCalls == 0 && p.CapacityPerSecond == 0:
		return "learned"
	}
	return stated
}

func waitText(p *client.Pool) string {
	if p.MaxQueueDelayMS == nil && !p.LearnSlots {
		return "unlimited"
	}
	return itoa(maxDelay(&client.PoolState{Pool: *p})) + "ms"
}

func capacityText(q *wire.QueuedModel) string {
	var parts []string
	if q.Slots > 0 {
		parts = append(parts, fmt.Sprintf("%d at once", q.Slots))
	}
	if q.KeepsRoom {
		parts = append(parts, "one slot kept for light users")
	}
	if q.TokensPerMinute > 0 {
		parts = append(parts, fmt.Sprintf("%.0f tokens a minute", q.TokensPerMinute))
	}
	if q.InputTokensPerMinute > 0 {
		parts = append(parts, fmt.Sprintf("%.0f input tokens a minute", q.InputTokensPerMinute))
	}
	if q.OutputTokensPerMinute > 0 {
		parts = append(parts, fmt.Sprintf("%.0f output tokens a minute", q.OutputTokensPerMinute))
	}
	if q.RequestsPerMinute > 0 {
		parts = append(parts, fmt.Sprintf("%.0f requests a minute", q.RequestsPerMinute))
	}
	return cmp.Or(strings.Join(parts, ", "), "not reached so far")
}

// capacityMember returns the member of a pool that --capacity sets, with its value. A rate is a
// number of tokens. A plain number is of open calls if the pool has an upstream, and else of tokens
// a second. autoCapacity is no amount, so it has no value.
func capacityMember(capacity string, hasUpstream bool) (member, value string, err error) {
	if capacity == autoCapacity {
		return "learn_slots", "", nil
	}
	if !strings.Contains(capacity, "/") {
		if hasUpstream {
			return "max_calls", capacity, nil
		}
		return "capacity_per_second", capacity, nil
	}
	amount, per, err := literal.Rate(strings.NewReplacer("k/", "e3/", "M/", "e6/").Replace(capacity))
	tokens, _ := strconv.ParseFloat(amount, 64) // Rate returns a number
	if err != nil || tokens <= 0 || per <= 0 {
		return "", "", usagef("--capacity %q: want a number, or tokens in an interval such as 450k/1m", capacity)
	}
	return "capacity_per_second", strconv.FormatFloat(tokens/per.Seconds(), 'f', 6, 64), nil
}
