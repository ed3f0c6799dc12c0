package wire

// HeaderDenial has the ModelDenial of a sidecar's answer, in JSON. The body has it as error.clawd.
const HeaderDenial = "Clawd-Denial"

// ModelDenial tells a program why a model call was denied, so that it need not read the message.
type ModelDenial struct {
	// Cause is one of the constants below, or a Cause of a hold.
	Cause Cause  `json:"cause"`
	Agent string `json:"agent,omitempty"`
	// Limit is the limit that has denied the call, as POLICY/NAME, or the name of a pool.
	Limit string `json:"limit,omitempty"`
	// Left is what the limit has left, as a decimal number in its Unit.
	Unit string `json:"unit,omitempty"`
	Left string `json:"left,omitempty"`
	// RenewsAt is when a budget begins its next period, or when a rate has room for the call.
	RenewsAt Time `json:"renews_at,omitzero"`
}

// The causes that only a ModelDenial has. In it, CauseBudget means the budget of a period.
const (
	CauseRun         Cause = "run"         // the budget of the run is spent
	CauseCredit      Cause = "credit"      // the prepaid balance is spent
	CausePool        Cause = "pool"        // a pool has no room
	CauseModel       Cause = "model"       // the policies do not allow the model
	CauseUnavailable Cause = "unavailable" // no node has answered
)
