package waiting

import (
	"slices"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/mlrefill"
)

// requestSlots has the requests of middlewares, and the slots that a pool learns for them. The queue
// lists those requests in every pool, so that it knows the open ones when an operator turns learning on.
type requestSlots struct {
	mlrefill.RequestSlots
	holding   []*call // the requests that hold a slot, in the order of their starts
	arrivedAt int64   // of the last request; 0 = none so far
	servedAt  int64   // when the last request of at least leastRequestMS ended
}

const (
	// defaultRequestWait applies if a pool learns its slots and states no wait. A request that waited as
	// long as its caller does would start just before that caller gives up.
	defaultRequestWait = wire.DefaultQueueDelayMS * time.Millisecond
	// A middleware asks for a customer's limits after the turn has begun, so a denied request holds its
	// slot for one call of a node. A flood of those would make the service seem fast, and each real
	// request long. So a request teaches nothing unless it reports at least leastRequestMS.
	leastRequestMS = 3
	// The slots of a service that answers faster than that must still be able to rise. So short requests
	// do teach if others wait for their slots, and no longer one has ended for onlyShortRequests.
	onlyShortRequests = int64(10 * time.Second)
	// A pool warns that it limits nothing until recentRequests after the last request.
	recentRequests = int64(15 * time.Minute)
)

// isRequest reports whether an open turn is a middleware's. Those have no mark, but unlike a model
// call, they state nothing about themselves before their end.
func isRequest(t *wire.Turn) bool {
	return t.Model == "" && t.InputTokens == 0 && t.Bytes == 0 && !t.Stream
}

func (q *Queue) learnsFrom(c *call) bool { return q.Bounds.LearnsSlots && c.isRequest }

// noteRefusal follows a call that leaves without having run.
func (q *Queue) noteRefusal(isRequest bool) {
	if q.Bounds.LearnsSlots && isRequest {
		q.requests.Refuse()
	}
}

// endRequest frees the slot of a running request. A middleware reports milliseconds as input tokens.
func (q *Queue) endRequest(now int64, c *call, report *wire.Turn) {
	r := &q.requests
	r.holding = without(r.holding, c)
	isMeasured := report != nil && !c.adopted && report.Status == 0 && report.OutputTokens == 0
	if !q.Bounds.LearnsSlots || !isMeasured {
		return
	}
	othersWait := len(c.lane.order.waiting) > 0
	isFastService := othersWait && now-r.servedAt > onlyShortRequests
	if report.InputTokens >= leastRequestMS {
		r.servedAt = now
	} else if !isFastService {
		return
	}
	r.End(now, time.Duration(now-c.started), len(r.holding), othersWait)
}

func (q *Queue) releaseLongRequests(now int64) {
	if !q.Bounds.LearnsSlots {
		return
	}
	r := &q.requests
	patience := int64(r.Patience())
	long := 0
	for long < len(r.holding) && now-r.holding[long].started > patience {
		long++
	}
	if long > 0 {
		r.holding = slices.Delete(r.holding, 0, long)
	}
}

func (q *Queue) requestsFillSlots() bool {
	limit := q.requests.Limit()
	return q.Bounds.LearnsSlots && limit > 0 && len(q.requests.holding) >= limit
}

func (q *Queue) limitsNoRequest(now int64) bool {
	hasRequests := q.requests.arrivedAt != 0 && now-q.requests.arrivedAt < recentRequests
	return hasRequests && !q.Bounds.LearnsSlots && !q.Bounds.statesCapacity()
}

// SlotReasons says in words why learned slots have last changed.
var SlotReasons = map[mlrefill.SlotReason]string{
	mlrefill.SlotsStarting:  "too few requests have ended to set a limit",
	mlrefill.SlotsWatching:  "the service shows no overload, so the limit stays far above its usual load",
	mlrefill.SlotsOverload:  "lowered, because requests have piled up in the service",
	mlrefill.SlotsMeasuring: "lowered for a moment, to measure the latency without a queue",
	mlrefill.SlotsMeasured:  "raised again after measuring the latency without a queue",
	mlrefill.SlotsRaised:    "raised, because requests waited for a slot while the latency was low",
	mlrefill.SlotsLowered:   "lowered, because the latency showed a queue in the service",
}

func (r *requestSlots) status() *wire.LearnedSlots {
	return &wire.LearnedSlots{Slots: r.Limit(), Reason: string(r.Reason()), Detail: SlotReasons[r.Reason()]}
}
