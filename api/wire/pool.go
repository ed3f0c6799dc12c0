package wire

import "github.com/openclaw/clawd/ratelimit"

// Pool is a shared downstream capacity: the body of a PUT.
type Pool = ratelimit.Pool

// DefaultQueueDelayMS is the default of max_queue_delay_ms.
const DefaultQueueDelayMS = ratelimit.DefaultQueueDelayMS

// PoolList answers GET /v1/pools, ordered by name.
type PoolList struct {
	Pools []Pool `json:"pools"`
	Next  string `json:"next,omitempty"`
}

// PoolState answers GET /v1/pools/{name}: the pool and its state on this node.
type PoolState struct {
	Pool
	Status PoolStatus `json:"status"`
	// Queue replaces Status for a pool with an upstream.
	Queue *PoolQueue `json:"queue,omitempty"`
}

// PoolStatus is the state of a pool on one node. Rates are in tokens per second; measured ones are those of the last second.
type PoolStatus struct {
	// Estimate is the capacity of the downstream (Ĝ) as estimated by this node, and Agreed the median of all nodes.
	Estimate float64 `json:"estimate"`
	Agreed   float64 `json:"agreed"`
	// Share is this node's fraction of the pool, 0..1, and Part the resulting rate.
	Share float64 `json:"share"`
	Part  float64 `json:"part"`
	// Settled is false until the nodes agree on the members of the pool; each then uses less than its share.
	Settled bool    `json:"settled"`
	Level   float64 `json:"level"` // available tokens
	Depth   float64 `json:"depth"` // tokens that may queue downstream
	Refill  float64 `json:"refill"`
	// GuaranteeScale is the fraction of the guarantees that the pool can fulfil; below 1, they exceed its capacity.
	GuaranteeScale float64 `json:"guarantee_scale"`

	Offered  float64 `json:"offered"`
	Admitted float64 `json:"admitted"`
	Borrowed float64 `json:"borrowed"`

	Forecast Forecast `json:"forecast"`
	// Totals since the node started.
	Totals   PoolTotals   `json:"totals"`
	Feedback PoolFeedback `json:"feedback"`
	Agents   int          `json:"agents"` // active agents
	Top      []PoolAgent  `json:"top,omitempty"`
	Nodes    []PoolNode   `json:"nodes"`
	Tuner    *PoolTuner   `json:"tuner,omitempty"`
}

// Forecast is a forecast of the demand and its reliability. Rates are in tokens per second.
type Forecast struct {
	Mean   float64 `json:"mean"`  // of the current second
	Bound  float64 `json:"bound"` // P95 of it
	Window float64 `json:"window"`
	// WindowBound is the P95 of the mean of the current half minute, for autoscalers; only pools have it.
	WindowBound float64 `json:"window_bound,omitempty"`
	// NetworkWeight is the weight of the model in --refill-model in Mean, 0..1; only pools have it.
	NetworkWeight float64 `json:"network_weight,omitempty"`
	Coverage      float64 `json:"coverage"`
	Skill         float64 `json:"skill"`
	Confidence    float64 `json:"confidence"`
	// Fallback is set if the forecast is not used, for the given reason.
	Fallback bool   `json:"fallback"`
	Reason   string `json:"reason,omitempty"`
	// AdaptsInSeconds is for how long the model must see further demand before it changes a rate.
	AdaptsInSeconds int `json:"adapts_in_seconds,omitempty"`
}

// PoolTotals are counted since the node started. Throttled requests are avoidable if the pool had the tokens but reserved them
// for guarantees, and count as ceiling if the agent's own bucket denied them.
type PoolTotals struct {
	Offered              float64           `json:"offered"`
	Admitted             float64           `json:"admitted"`
	Borrowed             float64           `json:"borrowed"`
	ThrottledAvoidable   uint64            `json:"throttled_avoidable"`
	ThrottledUnavoidable uint64            `json:"throttled_unavoidable"`
	ThrottledCeiling     uint64            `json:"throttled_ceiling"`
	Fallbacks            map[string]uint64 `json:"fallbacks"`
}

// PoolFeedback is the last feedback about the downstream.
type PoolFeedback struct {
	Reports      uint64  `json:"reports"`
	Refused      uint64  `json:"refused"`
	AgeMS        *int64  `json:"age_ms,omitempty"` // absent: never
	QueueDelayMS float64 `json:"queue_delay_ms"`
	LatencyMS    float64 `json:"latency_ms"`
	ErrorRate    float64 `json:"error_rate"`
	Cuts         int     `json:"cuts"`        // how often congestion lowered the estimate
	CutsUndone   int     `json:"cuts_undone"` // how often this was undone, because it had no effect downstream
}

// PoolAgent is an agent of a pool in the last plan.
type PoolAgent struct {
	Agent     string   `json:"agent"`
	Tenant    string   `json:"tenant"`
	Rate      float64  `json:"rate"`
	Guarantee float64  `json:"guarantee"`
	Forecast  Forecast `json:"forecast"`
}

// PoolNode is the last statement of another node about the pool.
type PoolNode struct {
	Node     string  `json:"node"`
	AgeMS    *int64  `json:"age_ms,omitempty"` // absent: none since this node started
	Forecast float64 `json:"forecast"`
	Offered  float64 `json:"offered"`
	Admitted float64 `json:"admitted"`
	Estimate float64 `json:"estimate"` // 0 = it receives no reports
}

// PoolTuner is the state of the tuner. Each arm is a combination of settings, tested on shadow buckets.
type PoolTuner struct {
	On      bool       `json:"on"`
	Chosen  int        `json:"chosen"`
	Changes uint64     `json:"changes"`
	Arms    []TunerArm `json:"arms"`
}

// TunerArm multiplies the reserve for guarantees and the queue, and bounds the growth of the node's part per second (absent:
// no bound).
type TunerArm struct {
	Headroom float64 `json:"headroom"`
	Depth    float64 `json:"depth"`
	Slew     float64 `json:"slew,omitempty"`
	Weight   float64 `json:"weight"`
}

// MaxFeedbackReports bounds the reports of one POST /v1/feedback that is not a stream.
const MaxFeedbackReports = 10_000

// ContentTypeLines is the media type of streamed feedback: one report per line.
const ContentTypeLines = "application/x-ndjson"

// FeedbackRequest is the body of POST /v1/feedback.
type FeedbackRequest struct {
	Reports []FeedbackReport `json:"reports"`
}

// FeedbackReport is a caller's observation of a downstream. Exactly one of Pool and Agent is set. Latency is the sum for all
// requests, or a histogram.
type FeedbackReport struct {
	Pool     string `json:"pool,omitempty"`
	Agent    string `json:"agent,omitempty"`
	Requests int64  `json:"requests"`
	Errors   int64  `json:"errors,omitempty"`
	// RateLimited counts the Errors with status 429. Without it, all errors of a report without a latency count.
	// Nodes up to 0.7.0 refuse a report that has it.
	RateLimited *int64 `json:"rate_limited,omitempty"`
	// LatencyMSSum is the sum of the latencies of all requests.
	LatencyMSSum float64           `json:"latency_ms_sum,omitempty"`
	Latency      *LatencyHistogram `json:"latency_histogram,omitempty"`
	// WindowSeconds is the length of the observation.
	WindowSeconds float64 `json:"window_seconds,omitempty"`
}

// LatencyHistogram counts requests by latency: Counts[i] is the number between BoundsMS[i-1] and BoundsMS[i]. The additional
// last count is for latencies above all bounds.
type LatencyHistogram struct {
	BoundsMS []float64 `json:"bounds_ms"`
	Counts   []int64   `json:"counts"`
}

// FeedbackResponse contains the number of accepted reports, and the names of unknown pools.
type FeedbackResponse struct {
	Accepted int      `json:"accepted"`
	NotFound []string `json:"not_found,omitempty"`
}
