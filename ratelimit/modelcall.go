package ratelimit

// The values of ModelCall.Route.
const (
	// RouteUnknown is a route whose costs the caller does not know. With unknown_cost=assume, such a call needs no model.
	RouteUnknown = "unknown"
	// RouteStorage runs no model, but stores something for which the provider may charge later. The call needs a budget that is not spent.
	RouteStorage = "storage"
)

// MaxReached bounds the models in ModelCall.Reaches.
const MaxReached = 16

// ModelCall describes a call of a model before it is sent, so that a node can decide what to hold for it: an estimate under
// eventual limits, and an upper bound under a strict limit. Tokens are whole tokens.
type ModelCall struct {
	// Model is the name in the request.
	Model string `json:"model,omitempty"`
	// Provider names the server of the model. A price of PROVIDER/MODEL takes precedence over a price of MODEL.
	Provider string `json:"provider,omitempty"`
	// Host is the host of the server, if Provider is a name that does not tell the company. It selects the included prices.
	Host string `json:"host,omitempty"`
	// OtherModels reports that the provider may run another model, because the request has fallback models or cannot be read. An allow
	// list refuses such a call.
	OtherModels bool `json:"other_models,omitempty"`
	// Reaches names the further models that the request can have the provider run, such as an advisor. Spaces separate them.
	Reaches string `json:"reaches,omitempty"`
	// Route is RouteUnknown, RouteStorage, or "" for a known call of a model.
	Route string `json:"route,omitempty"`
	// Free reports that the provider charges nothing, so that the model needs no price.
	Free bool `json:"free,omitempty"`

	// InputTokens is an estimate of the input, and MaxInputTokens is its upper bound. Without a bound, the estimate is exact.
	InputTokens    int64 `json:"input_tokens,omitempty"`
	MaxInputTokens int64 `json:"max_input_tokens,omitempty"`
	// StoredInput reports that the provider adds input that the request does not show, such as an earlier response or a file.
	// The context window of the model is then the bound.
	StoredInput bool `json:"stored_input,omitempty"`

	// MaxOutputTokens is the maximum that the request states for each choice, with reasoning. 0 = the maximum of the model.
	MaxOutputTokens int64 `json:"max_output_tokens,omitempty"`
	// MinOutputTokens lets the node lower the maximum, down to this number, if a strict budget has too little left. 0 = never.
	MinOutputTokens int64 `json:"min_output_tokens,omitempty"`
	// DefaultOutputTokens is the estimate for a request without a maximum, until the node can forecast the output.
	DefaultOutputTokens int64 `json:"default_output_tokens,omitempty"`
	// NoOutput reports that the call generates no tokens, as for embeddings.
	NoOutput bool `json:"no_output,omitempty"`
	// Choices is the number of answers that the call generates. 0 = one.
	Choices int64 `json:"choices,omitempty"`
	// Requests is the number of times that the provider runs the model, as in a batch. 0 = once.
	Requests int64 `json:"requests,omitempty"`

	// ServiceTier is the tier that the request asks for, such as "priority".
	ServiceTier string `json:"service_tier,omitempty"`
	// CacheWrite, LongCacheWrite, Audio and ImageTokens report that tokens may have the price of that class.
	CacheWrite     bool `json:"cache_write,omitempty"`
	LongCacheWrite bool `json:"long_cache_write,omitempty"`
	Audio          bool `json:"audio,omitempty"`
	ImageTokens    bool `json:"image_tokens,omitempty"`
	// Images, Seconds, Characters and Searches are upper bounds of the units that the provider bills beside tokens.
	Images     int64 `json:"images,omitempty"`
	Seconds    int64 `json:"seconds,omitempty"`
	Characters int64 `json:"characters,omitempty"`
	Searches   int64 `json:"searches,omitempty"`

	// MaxMoney is a strict limit of the caller for this call, in addition to those of the agent. 0 = none.
	MaxMoney Quantity `json:"max_money,omitempty"`

	// Unbounded states why the call has no upper bound, and the remedy. A strict limit of money refuses such a call.
	Unbounded string `json:"unbounded,omitempty"`
	// Unmetered states why the cost of the call cannot be known even afterwards, and the remedy. Any limit of money refuses it.
	Unmetered string `json:"unmetered,omitempty"`
	// ToolFees reports that Unmetered is only about fees beside the tokens, as of tools, which unknown_cost=assume estimates.
	ToolFees bool `json:"tool_fees,omitempty"`
}

// Output returns the tokens of all choices if each has perChoice tokens.
func (c *ModelCall) Output(perChoice int64) int64 {
	if c.NoOutput {
		return 0
	}
	return min(min(perChoice, MaxTokens)*min(max(c.Choices, 1), MaxChoices), MaxTokens)
}

// MaxChoices bounds ModelCall.Choices and ModelCall.Requests.
const MaxChoices = 1_000_000
