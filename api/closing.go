package api

import (
	"net/http"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/access"
)

// closings serves the closing period.
type closings struct{ Billing }

func (c closings) routes() []route {
	return []route{
		{http.MethodGet, "/v1/usage/closing", needs(access.Read), forwarded, c.get},
		{http.MethodPut, "/v1/usage/closing", needs(access.Manage), forwarded, c.put},
	}
}

// get answers GET /v1/usage/closing.
func (c closings) get(w http.ResponseWriter, r *http.Request) error {
	if _, err := query(r); err != nil {
		return err
	}
	have, err := c.UsageClosing(r.Context(), tenantOf(w))
	return respond(w, http.StatusOK, have, err)
}

// put answers PUT /v1/usage/closing.
func (c closings) put(w http.ResponseWriter, r *http.Request) error {
	body, err := readRequest[wire.UsageClosing](w, r, maxJSONBody)
	if err != nil {
		return err
	}
	if body.Days < 1 || body.Days > wire.MaxClosingDays {
		return Invalid("days", "must be between 1 and %d", wire.MaxClosingDays)
	}
	return respond(w, http.StatusOK, body, c.SetUsageClosing(r.Context(), tenantOf(w), body))
}
