package api

import (
	"net/http"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/rating"
)

// UsageCorrection is the correction of a usage event.
type UsageCorrection struct {
	EventID    string
	Usage      rating.Usage // the zero value voids the event
	Reason, By string
}

// corrections serves the corrections of usage events and prices.
type corrections struct {
	Billing
	effects *effectReporter
}

func (c corrections) routes() []route {
	return []route{
		{http.MethodPost, "/v1/usage/corrections", needs(access.Manage), forwarded, c.usage},
		{http.MethodPost, "/v1/prices/{model}/corrections", needs(access.Manage), forwarded, c.price},
	}
}

// usage answers POST /v1/usage/corrections.
func (c corrections) usage(w http.ResponseWriter, r *http.Request) error {
	body, err := readRequest[wire.UsageCorrectionRequest](w, r, maxJSONBody)
	if err != nil {
		return err
	}
	if err := checkName("event_id", body.EventID, wire.MaxEventIDBytes); err != nil {
		return err
	}
	if err := checkName("reason", body.Reason, wire.MaxReasonBytes); err != nil {
		return err
	}
	ch := UsageCorrection{EventID: body.EventID, Reason: body.Reason, By: actorOf(w)}
	switch {
	case body.Void == (body.Usage != nil):
		return Invalid("usage", "must replace that of the event, or void must be true, and not both")
	case body.Usage != nil:
		if ch.Usage = *body.Usage; ch.Usage.Requests == 0 {
			ch.Usage.Requests = 1
		}
		if err := ch.Usage.Validate(); err != nil {
			return within("usage", err)
		}
		if ch.Usage.Units != (rating.Units{}) {
			return Invalid("usage", "must not have images, seconds, characters or searches; void the event and report it under a new ID")
		}
	}
	auditAs(w, body.EventID, body.Reason)
	done, err := c.CorrectUsage(r.Context(), tenantOf(w), ch)
	return respond(w, http.StatusOK, done, err)
}

// price answers POST /v1/prices/{model}/corrections.
func (c corrections) price(w http.ResponseWriter, r *http.Request) error {
	model, err := pathName(r, "model", MaxNameBytes)
	if err != nil {
		return err
	}
	body, err := readRequest[wire.PriceCorrectionRequest](w, r, maxJSONBody)
	if err != nil {
		return err
	}
	if err := checkName("reason", body.Reason, wire.MaxReasonBytes); err != nil {
		return err
	}
	if body.Model != "" && body.Model != model {
		return Invalid("model", "must be that of the path, or left out")
	}
	body.Model, body.Corrections = model, nil // nodes write the history
	auditAs(w, model, body.Reason)
	change := wire.Change{CorrectedPrices: []wire.Price{body.Price}}
	c.CompletePrices(tenantOf(w), &change)
	var stored wire.Price
	err = c.effects.around(w, r, change, func() (err error) {
		stored, err = c.CorrectPrice(r.Context(), tenantOf(w), change.CorrectedPrices[0], body.Reason, actorOf(w))
		return err
	})
	return respond(w, http.StatusOK, stored, err)
}
