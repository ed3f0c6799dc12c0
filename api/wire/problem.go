package wire

// ContentType… are the media types of the interface.
const (
	ContentTypeJSON    = "application/json"
	ContentTypeProblem = "application/problem+json"
	ContentTypeEvents  = "text/event-stream"
	ContentTypeBytes   = "application/octet-stream"
	// ContentTypeMerge is the binary form of messages between peers.
	ContentTypeMerge = "application/x-clawd-merge;v=1"
)

// Problem types. All others are "about:blank", whose title is the phrase of the status.
const (
	ProblemBlank           = "about:blank"
	ProblemQuotaExceeded   = "https://iana.org/assignments/http-problem-types#quota-exceeded"
	ProblemReducedCapacity = "https://iana.org/assignments/http-problem-types#temporary-reduced-capacity"
)

// Values of Problem.Code.
const (
	CodeEventTooOld   = "event_too_old"
	CodeEventInFuture = "event_in_future"
	// CodeOutcomeUnknown marks a write to the store that may have taken effect, or may still do so.
	CodeOutcomeUnknown = "outcome_unknown"
	// CodePostponed marks a 503 about one request, which depends on another node. The node that
	// answers is healthy.
	CodePostponed = "postponed"
	// CodeAboveLimit marks a 400 for a call that needs more than a limit ever allows.
	CodeAboveLimit = "above_limit"
	// CodeTakesCredit marks a 409 for a change that succeeds if it is repeated with ConfirmCredit.
	CodeTakesCredit = "takes_credit"
)

// Problem is an RFC 9457 problem document, the body of every error response.
type Problem struct {
	Type   string `json:"type"`
	Title  string `json:"title"`
	Status int    `json:"status"`
	Detail string `json:"detail,omitempty"`
	// Code names the cause, where a program may have to tell it from other causes with the same status. Detail can change; Code cannot.
	Code string `json:"code,omitempty"`
	// Field names the invalid part of the request, as a path into the body (checks[3].tokens), a query parameter, a
	// header or a path parameter.
	Field string `json:"field,omitempty"`
	// Violated names the policies that denied, as the RateLimit draft specifies.
	Violated []string `json:"violated-policies,omitempty"`
	// RequestID identifies the request in the logs.
	RequestID string `json:"request_id,omitempty"`
}
