package api

import (
	"fmt"
	"net/http"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/access"
)

// closings serves the closing period, and the ages of usage.
type closings struct{ Billing }

func (c closings) routes() []route {
	return []route{
		{http.MethodGet, "/v1/usage/closing", needs(access.Read), forwarded, c.get},
		{http.MethodPut, "/v1/usage/closing", needs(access.Manage), forwarded, c.put},
		{http.MethodGet, "/v1/usage/ages", needs(access.Read), forwarded, c.getAges},
		{http.MethodPut, "/v1/usage/ages", needs(access.Govern), forwarded, c.putAges}, // they concern all tenants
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

// getAges answers GET /v1/usage/ages.
func (c closings) getAges(w http.ResponseWriter, r *http.Request) error {
	_, err := query(r)
	return respond(w, http.StatusOK, c.UsageAges(r.Context()), err)
}

// putAges answers PUT /v1/usage/ages.
func (c closings) putAges(w http.ResponseWriter, r *http.Request) error {
	call, err := changeCall(w, r)
	if err != nil {
		return err
	}
	var body wire.UsageAgesRequest
	if err := readJSON(w, r, maxJSONBody, &body, false); err != nil {
		return err
	}
	if body.UsageAges == (wire.UsageAges{}) {
		return Invalid("body", "must have bill_days or detail_days")
	}
	ctx, release := detached(r.Context()) // reading all usage may take long
	defer release()
	done, err := c.SetUsageAges(ctx, body, call.DryRun)
	if err == nil {
		auditChanges(w, append([]string{fmt.Sprintf("bills stay %d days, and details %d", done.BillDays, done.DetailDays)}, done.Deletes...)...)
	}
	return respond(w, http.StatusOK, done, err)
}
