package api

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"mime"
	"net/http"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/rating"
)

const usageTemplate = "/v1/usage"

// usage serves usage events and statements.
type usage struct {
	Billing
	now   func() time.Time
	teams Teams
}

func (u usage) routes(keeper OnceKeeper) []route {
	return []route{
		{http.MethodPost, usageTemplate, needs(access.Consume).scoped(byHandler), forwarded, once(keeper, maxBatchBody, u.serve)},
		{http.MethodGet, "/v1/usage", needs(access.Read).orLead().atGateway(), forwarded, u.ofTenant},
		{http.MethodGet, "/v1/usage/summary", needs(access.Read).orLead().atGateway(), forwarded, u.summary},
		{http.MethodGet, "/v1/usage/conflicts", needs(access.Read), forwarded, u.conflicts},
		{http.MethodGet, "/v1/agents/{agent}/usage", needs(access.Read).scoped(agentInPath).atGateway(), synced, u.statement},
	}
}

// serve answers POST /v1/usage behind net/http: one event, several, or CloudEvents.
func (u usage) serve(w http.ResponseWriter, r *http.Request) error {
	if _, err := query(r); err != nil {
		return err
	}
	events, several, err := readEvents(w, r)
	if err != nil {
		return err
	}
	if err := u.permitEvents(callerOf(w), events); err != nil {
		return err
	}
	if err := markDelays(events, usageAgeOf(r.Header)); err != nil {
		return err
	}
	if err := markMoneyOnly(events, r.Header.Get(wire.HeaderConsume)); err != nil {
		return err
	}
	answer, err := u.answer(r.Context(), tenantOf(w), events, several)
	if err != nil {
		return err
	}
	writeJSON(w, http.StatusOK, answer)
	return nil
}

// markMoneyOnly applies the value of wire.HeaderConsume to the events that would consume nothing.
func markMoneyOnly(events []rating.Event, value string) error {
	if value != "" && value != "money" {
		return Invalid(wire.HeaderConsume, "must be money")
	}
	for i := range events {
		if e := &events[i]; value != "" && !e.Consume {
			e.Consume, e.ConsumesOnlyMoney = true, true
		}
	}
	return nil
}

// answer bills events. The caller has validated all of them, so that a malformed one rejects the whole request. An event
// that cannot be billed is rejected alone. After an error, the caller may repeat the request.
func (u usage) answer(ctx context.Context, tenant string, events []rating.Event, several bool) (any, error) {
	out := make([]UsageOutcome, len(events))
	if err := u.RecordUsage(ctx, tenant, events, out); err != nil {
		return nil, err
	}
	if !several && out[0].Err != nil {
		return nil, out[0].Err
	}
	for i := range out {
		out[i].Result.EventID = shownID(out[i].Result.EventID)
	}
	standings, err := u.standings(ctx, tenant, events, out)
	if err != nil {
		return nil, err
	}
	if !several {
		out[0].Result.Standing = &standings[0]
		return &out[0].Result, nil
	}
	answer := usageResponse(events, out)
	answer.Standings = standings
	return &answer, nil
}

// standings returns the state of the limits of each agent with an accepted event, once per agent and session.
func (u usage) standings(ctx context.Context, tenant string, events []rating.Event, out []UsageOutcome) ([]wire.Standing, error) {
	list := make([]wire.Standing, 0, len(events))
	q := ratelimit.Request{Tenant: tenant, IsReport: true} // one for all events, since it is allocated
	var seen map[[2]string]bool
	if len(events) > 1 {
		seen = make(map[[2]string]bool, len(events))
	}
	for i := range events {
		key := [2]string{events[i].Agent, events[i].Session}
		if seen[key] || out[i].Err != nil {
			continue
		}
		if seen != nil {
			seen[key] = true
		}
		q.Agent, q.Session = key[0], key[1]
		d, err := u.Standing(ctx, &q)
		if err != nil {
			return nil, err
		}
		list = append(list, wire.Standing{
			Agent: key[0], Policy: policyName(&d), Limit: limitOf(&d), Remaining: remainingOf(&d), ResetMS: millis(d.Reset),
			Limits: LimitStates(d.Limits),
		})
	}
	return list, nil
}

func usageResponse(events []rating.Event, out []UsageOutcome) wire.UsageResponse {
	answer := wire.UsageResponse{Results: make([]wire.UsageResult, len(out))}
	for i := range out {
		res := &answer.Results[i]
		*res = out[i].Result
		switch {
		case out[i].Err != nil:
			p, _ := problemOf(out[i].Err)
			*res = wire.UsageResult{EventID: shownID(events[i].EventID), Items: []wire.Item{}, Status: p.Status, Problem: &p}
			answer.Rejected++
			continue
		case res.Duplicate:
			answer.Duplicates++
		default:
			answer.Accepted++
		}
		res.Status = http.StatusOK
	}
	return answer
}

// readEvents reads a body in any supported form. several reports that the response must be a list, too.
func readEvents(w http.ResponseWriter, r *http.Request) (events []rating.Event, several bool, err error) {
	buf := buffers.Get().(*bytes.Buffer)
	defer releaseBuffer(buf)
	if err := readBody(w, r, maxBatchBody, buf); err != nil {
		return nil, false, err
	}
	if buf.Len() == 0 {
		return nil, false, Invalid("body", "is empty")
	}
	switch base, _, _ := mime.ParseMediaType(r.Header.Get("Content-Type")); base {
	case wire.ContentTypeCloudEvent:
		var e cloudEvent
		if err := decodeJSON(buf.Bytes(), &e); err != nil {
			return nil, false, err
		}
		event, err := e.usage()
		return []rating.Event{event}, false, err
	case wire.ContentTypeCloudEventBatch:
		events, err := readCloudBatch(buf.Bytes())
		return events, true, err
	}
	if err := wantJSON(r.Header); err != nil {
		return nil, false, err
	}
	events, several, err = decodeEvents(buf.Bytes())
	if isBinary(r.Header) && fieldOf(err) == "event_id" { // otherwise the envelope is ignored, as on the fast path
		event, err := readBinary(r.Header, buf.Bytes())
		return []rating.Event{event}, false, err
	}
	return events, several, err
}

// decodeEvents reads one event or an object with a list of events.
func decodeEvents(data []byte) (events []rating.Event, several bool, err error) {
	var body struct {
		rating.Event
		Events *[]rating.Event `json:"events"`
	}
	if err := decodeJSON(data, &body); err != nil {
		return nil, false, err
	}
	if body.Events == nil {
		err := checkEvent(&body.Event)
		return []rating.Event{body.Event}, false, err
	}
	if body.Event != (rating.Event{}) {
		return nil, true, Invalid("events", "does not go with the members of a single event")
	}
	return *body.Events, true, checkEvents(*body.Events)
}

func checkEvents(events []rating.Event) error {
	if err := checkCount(len(events)); err != nil {
		return err
	}
	for i := range events {
		if err := checkEvent(&events[i]); err != nil {
			return within(fmt.Sprintf("events[%d]", i), err)
		}
	}
	return nil
}

func checkCount(n int) error {
	if n == 0 || n > wire.MaxUsageEvents {
		return Invalid("events", "must have from 1 to %d elements", wire.MaxUsageEvents)
	}
	return nil
}

// checkEvent validates an event. An event without requests counts as one request.
func checkEvent(e *rating.Event) error {
	if err := checkName("event_id", e.EventID, wire.MaxEventIDBytes); err != nil {
		return err
	}
	return checkUsage(e)
}

// checkUsage is checkEvent without the ID.
func checkUsage(e *rating.Event) error {
	if err := checkNewName("agent", e.Agent, MaxNameBytes); err != nil {
		return err
	}
	if err := checkNewName("model", e.Model, MaxNameBytes); err != nil {
		return err
	}
	if e.Requests == 0 {
		e.Requests = 1
	}
	if err := checkLabels(e.Session, e.Tag); err != nil {
		return err
	}
	if e.Consume {
		switch {
		case e.InputTokens > MaxTokens || e.OutputTokens > MaxTokens-e.InputTokens:
			return Invalid("consume", "is not for more than %d tokens", int64(MaxTokens))
		case e.Requests > wire.MaxRequests:
			return Invalid("requests", "must be at most %d to be consumed", wire.MaxRequests)
		}
	}
	return cmp.Or(e.Validate(), e.Cost.Validate())
}

const maxTagBytes = 64

// checkLabels validates the optional labels of an event.
func checkLabels(session, tag string) (err error) {
	if session != "" {
		err = checkName("session", session, maxSessionBytes)
	}
	if tag != "" && err == nil {
		err = checkName("tag", tag, maxTagBytes)
	}
	return err
}

// conflicts answers GET /v1/usage/conflicts.
func (u usage) conflicts(w http.ResponseWriter, r *http.Request) error {
	p, err := askedPage(w, r, "after", "limit")
	if err != nil {
		return err
	}
	list, next, err := u.UsageConflicts(r.Context(), p)
	return respond(w, http.StatusOK, wire.UsageConflictList{Conflicts: orEmpty(list), Next: next}, err)
}
