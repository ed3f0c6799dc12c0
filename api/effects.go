package api

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"time"
	"unicode/utf16"

	"github.com/openclaw/clawd/api/wire"
)

// The routes that write one policy, price or agent answer with that object, which clients send back, or with no body. So they state
// the effects of their change in a header. To find the effects, a node may have to read a month of usage. A script that writes
// thousands of objects must not wait for that each time, so each tenant has an allowance of time.
const (
	// effectsTimeout is the longest that a write waits for its effects.
	effectsTimeout = time.Second
	// effectsShare: in the long run, effects take one part in this many of a tenant's time.
	effectsShare = 10
	// maxEffectsBytes bounds the header, because proxies such as nginx accept only 4 KiB of headers in a response.
	maxEffectsBytes = 2048
)

var (
	effectsUnknown = wire.Effect{Kind: wire.EffectNotShown, Text: "The node had no time to find the effects. POST /v1/effects finds them before a change."}
	effectsOmitted = wire.Effect{Kind: wire.EffectNotShown, Text: "The change has further effects. POST /v1/effects lists all of them before a change."}
)

// effectReporter adds wire.HeaderEffects to the responses of writes.
type effectReporter struct {
	teams Teams
	now   func() time.Time

	mu     sync.Mutex
	repaid map[string]time.Time // by tenant: when its allowance is full again
}

func newEffectReporter(teams Teams, now func() time.Time) *effectReporter {
	return &effectReporter{teams: teams, now: now, repaid: make(map[string]time.Time)}
}

// around calls write, which makes a change. If write succeeds, the response states the effects of the change, unless the client
// does without them.
func (e *effectReporter) around(w http.ResponseWriter, r *http.Request, change wire.Change, write func() error) error {
	if prefers(r.Header, wire.PreferNoEffects) {
		return write()
	}
	effects := e.find(r.Context(), ChangeCall{Tenant: tenantOf(w), By: callerOf(w), DryRun: true}, change)
	if err := write(); err != nil {
		return err
	}
	if len(effects) > 0 {
		w.Header().Set(wire.HeaderEffects, effectsHeader(effects))
	}
	return nil
}

// prefers reports whether wanted is among the preferences of a request. Each may have parameters, white space
// around its equals sign, and a quoted value.
func prefers(h http.Header, wanted string) bool {
	for _, line := range h.Values("Prefer") {
		for preference := range strings.SplitSeq(line, ",") {
			preference, _, _ = strings.Cut(preference, ";")
			name, value, _ := strings.Cut(preference, "=")
			if strings.ToLower(strings.TrimSpace(name))+"="+strings.Trim(value, " \t\"") == wanted {
				return true
			}
		}
	}
	return false
}

func (e *effectReporter) find(ctx context.Context, c ChangeCall, change wire.Change) []wire.Effect {
	began := e.now()
	if !e.allows(c.Tenant, began) {
		return []wire.Effect{effectsUnknown}
	}
	ctx, cancel := context.WithTimeout(ctx, effectsTimeout)
	defer cancel()
	found, err := e.teams.Change(ctx, c, change)
	e.charge(c.Tenant, began, e.now())
	if err != nil {
		return []wire.Effect{effectsUnknown}
	}
	return found.Effects
}

func (e *effectReporter) allows(tenant string, now time.Time) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.repaid[tenant].Before(now.Add(effectsShare * effectsTimeout))
}

// charge takes time from the allowance of a tenant. Parallel writes wait for the same turn, so their debt is bounded.
func (e *effectReporter) charge(tenant string, began, ended time.Time) {
	e.mu.Lock()
	defer e.mu.Unlock()
	debt := max(e.repaid[tenant].Sub(ended), 0) + effectsShare*ended.Sub(began)
	e.repaid[strings.Clone(tenant)] = ended.Add(min(debt, 2*effectsShare*effectsTimeout))
}

// effectsHeader returns a JSON array of as many effects as fit into the header.
func effectsHeader(effects []wire.Effect) string {
	last := asciiJSON(&effectsOmitted)
	room := maxEffectsBytes - len("[]") - len(last)
	var items []string
	for i := range effects {
		item := asciiJSON(&effects[i])
		room -= len(item) + len(",")
		if room < 0 {
			items = append(items, last)
			break
		}
		items = append(items, item)
	}
	return "[" + strings.Join(items, ",") + "]"
}

// asciiJSON encodes an effect in printable ASCII, because clients decode other bytes of a header in different ways.
func asciiJSON(e *wire.Effect) string {
	text := appendJSON(nil, e)
	var b strings.Builder
	for _, r := range string(text) {
		if r < 0x7f {
			b.WriteRune(r)
			continue
		}
		for _, unit := range utf16.AppendRune(nil, r) {
			fmt.Fprintf(&b, `\u%04x`, unit)
		}
	}
	return b.String()
}
