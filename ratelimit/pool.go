package ratelimit

import (
	"fmt"
	"strings"

	"github.com/openclaw/clawd/internal/llm/modelname"
)

// Values of Pool.Tuner, which adjusts the parameters of a pool.
const (
	TunerOff    = "off"    // the default
	TunerShadow = "shadow" // tries other parameters on the same requests and shows its choice
	TunerOn     = "on"     // applies its choice, within bounds
)

// MaxQueueDelayMS is the longest queue delay that a pool may allow, and DefaultQueueDelayMS the default.
const (
	MaxQueueDelayMS     = 60_000
	DefaultQueueDelayMS = 500
	// DefaultTurnWaitMS suits a pool with an upstream behind a proxy, which closes a silent connection
	// after a minute. It was the default up to 0.6.0.
	DefaultTurnWaitMS = 50_000
)

// Pool is a shared downstream as users write it: agents whose policies name it draw on one capacity.
type Pool struct {
	Name string `json:"name,omitempty"`
	// CapacityPerSecond is the throughput of the downstream, in tokens a second. Without
	// it the capacity is estimated from feedback, up to HardMax.
	CapacityPerSecond Decimal `json:"capacity_per_second,omitempty"`
	// MaxQueueDelayMS is how long requests may wait downstream. A higher value throttles less. nil =
	// DefaultQueueDelayMS.
	MaxQueueDelayMS *int64 `json:"max_queue_delay_ms,omitempty"`
	// HardMax makes the capacity a soft one: feedback may raise the estimate above
	// it, at most to HardMax.
	HardMax Decimal `json:"hard_max,omitempty"`
	// Tuner is "", TunerOff, TunerShadow or TunerOn.
	Tuner string `json:"tuner,omitempty"`

	// Upstream makes the pool a queue for all model calls to that upstream. The pool then finds the
	// capacity itself: CapacityPerSecond and MaxCalls are upper bounds, and MaxQueueDelayMS is how long
	// a call may wait in the queue; nil = as long as its client does.
	Upstream string `json:"upstream,omitempty"`
	// Models limits such a pool to some models. Spaces separate their patterns.
	Models string `json:"models,omitempty"`
	// MaxCalls bounds the calls that are open at once.
	MaxCalls int64 `json:"max_calls,omitempty"`
	// LearnSlots makes the pool learn how many requests of middlewares may be open at once. Without
	// MaxQueueDelayMS, those requests wait for DefaultQueueDelayMS.
	LearnSlots bool `json:"learn_slots,omitempty"`
	// LendAll keeps no slot free for light users.
	LendAll bool `json:"lend_all,omitempty"`
}

// maxPoolCalls is the greatest Pool.MaxCalls.
const maxPoolCalls = 4096

// Serves reports whether a model call passes through the pool. SDKs name a provider by its host.
func (p *Pool) Serves(upstream, model string) bool {
	if p.Upstream == "" || p.Upstream != upstream && p.Upstream != modelname.ProviderOfHost(upstream) {
		return false
	}
	if p.Models == "" {
		return true
	}
	patterns := strings.Fields(p.Models)
	name := strings.TrimSuffix(model, ":latest") // Ollama takes both forms for the same model.
	return modelname.Matches(patterns, p.Upstream, name) || modelname.Matches(patterns, p.Upstream, name+":latest")
}

func (p Pool) validateUpstream() error {
	switch {
	case p.Upstream == "" && (p.Models != "" || p.MaxCalls != 0 || p.LendAll):
		return poolError("upstream", "must be given with models, max_calls or lend_all")
	case p.Upstream == "" && p.LearnSlots:
		return poolError("upstream", "must be given with learn_slots")
	case p.Upstream == "":
	case len(p.Upstream) > maxNamedPool || !withoutControls(p.Upstream) || strings.ContainsAny(p.Upstream, " /="):
		return poolError("upstream", "must be the name of an upstream, such as ollama, and not its URL")
	case strings.Contains(p.Models, ",") || validateModels(strings.Fields(p.Models)) != nil:
		return poolError("models", "must be at most %d names or patterns with spaces between them", MaxModels)
	case p.MaxCalls < 0 || p.MaxCalls > maxPoolCalls:
		return poolError("max_calls", "must be between 1 and %d", maxPoolCalls)
	case p.LearnSlots && p.MaxCalls != 0:
		return poolError("learn_slots", "does not go with max_calls: either state the slots, or let the pool learn them")
	case p.LearnSlots && p.Models != "":
		return poolError("learn_slots", "does not go with models: it is for the requests of middlewares, which name no model")
	case p.HardMax != 0 || p.Tuner != "" && p.Tuner != TunerOff:
		return poolError("upstream", "does not go with hard_max or tuner: the pool finds its capacity, up to capacity_per_second")
	}
	return nil
}

// Validate reports the first field that is wrong, as a *FieldError of kind
// ErrInvalidPool.
func (p Pool) Validate() error {
	const greatest = Decimal(maxMicro)
	switch {
	case p.CapacityPerSecond == 0 && p.HardMax == 0 && p.Upstream == "" && !p.LearnSlots:
		return poolError("capacity_per_second", "must be given, or hard_max to have it estimated below that")
	case p.CapacityPerSecond < 0 || p.CapacityPerSecond > greatest:
		return poolError("capacity_per_second", "must be greater than 0 and at most %v", greatest)
	case p.HardMax < 0 || p.HardMax > greatest:
		return poolError("hard_max", "must be greater than 0 and at most %v", greatest)
	case p.HardMax != 0 && p.HardMax < p.CapacityPerSecond:
		return poolError("hard_max", "must be at least capacity_per_second")
	case p.MaxQueueDelayMS != nil && (*p.MaxQueueDelayMS < 0 || *p.MaxQueueDelayMS > MaxQueueDelayMS):
		return poolError("max_queue_delay_ms", "must be between 0 and %d", MaxQueueDelayMS)
	case p.Tuner != "" && p.Tuner != TunerOff && p.Tuner != TunerShadow && p.Tuner != TunerOn:
		return poolError("tuner", "must be off, shadow or on")
	}
	return p.validateUpstream()
}

func poolError(field, format string, args ...any) error {
	return &FieldError{Field: field, Reason: fmt.Sprintf(format, args...), kind: ErrInvalidPool}
}

// QueueDelay is MaxQueueDelayMS in seconds. A pool with an upstream applies it only if that is set.
func (p *Pool) QueueDelay() float64 {
	if p.MaxQueueDelayMS == nil && p.Upstream != "" {
		return DefaultTurnWaitMS / 1000.0
	}
	if p.MaxQueueDelayMS == nil {
		return DefaultQueueDelayMS / 1000.0
	}
	return float64(*p.MaxQueueDelayMS) / 1000
}
