package wire

import (
	"slices"
	"strings"
)

// MaxEnforcementOffSeconds is the longest time for which one request turns enforcement off.
const MaxEnforcementOffSeconds = 7 * 24 * 3600

// EnforcementOffRequest is the body of POST /v1/enforcement/off.
type EnforcementOffRequest struct {
	ForSeconds int64 `json:"for_seconds"`
	// Policies selects the policies whose limits allow every call. Without any, all limits of the tenant do.
	Policies []string `json:"policies,omitempty"`
	// Also names the kinds of limits that otherwise stay in force: "credit" for prepaid balances,
	// "money" for the other limits of money, and "strict" for the other strict limits.
	Also   []string `json:"also,omitempty"`
	Reason string   `json:"reason,omitempty"`
}

// EnforcementOnRequest is the body of POST /v1/enforcement/on.
type EnforcementOnRequest struct {
	// Policies selects policies for which enforcement was turned off. Without any, it returns for the whole tenant.
	Policies []string `json:"policies,omitempty"`
}

// Enforcement answers the routes under /v1/enforcement.
type Enforcement struct {
	// Off is empty while all limits are enforced.
	Off []EnforcementOff `json:"off"`
}

// EnforcementOff says that the limits of a policy, or of a whole tenant, deny no call.
type EnforcementOff struct {
	Policy string   `json:"policy,omitempty"` // empty for the whole tenant
	Also   []string `json:"also,omitempty"`
	Reason string   `json:"reason,omitempty"`
	By     string   `json:"by,omitempty"`
	Since  Time     `json:"since"`
	Until  Time     `json:"until"`
}

// StillEnforced lists in words what goes on denying calls.
func (e EnforcementOff) StillEnforced() string {
	kept := []string{"stops", "limits of 0", "allowed models", "pools"}
	for _, kind := range [...][2]string{{"strict", "strict limits"}, {"money", "limits of money"}, {"credit", "prepaid credit"}} {
		if !slices.Contains(e.Also, kind[0]) {
			kept = append(kept, kind[1])
		}
	}
	return strings.Join(kept, ", ")
}
