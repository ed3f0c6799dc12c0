package api

import (
	"context"
	"net/http"
	"net/url"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/internal/format/literal"
)

// TrafficHistory shows how many calls were allowed and denied in the past.
type TrafficHistory interface {
	// Traffic asks all nodes. Errors: ErrInvalid.
	Traffic(ctx context.Context, q *TrafficQuery) (wire.Traffic, error)
}

// TrafficQuery selects a part of a tenant's history.
type TrafficQuery struct {
	Tenant string
	// To is now if it is zero. From is Last before To if it is zero.
	From, To time.Time
	Last     time.Duration
	Step     time.Duration // 0 = chosen by the node

	// Kind and Name select one entry of wire.Traffic.Policies, unless Kind is empty.
	Kind, Name string
	Pool       string

	Policies, Agents int // the most entries of each list
}

const (
	defaultTrafficTime    = 24 * time.Hour
	defaultTrafficEntries = 20
	maxDeniedAgents       = 100
)

type trafficHistory struct{ TrafficHistory }

func (t trafficHistory) routes() []route {
	return []route{{http.MethodGet, "/v1/traffic", needs(access.Read), forwarded, t.show}}
}

// show answers GET /v1/traffic.
func (t trafficHistory) show(w http.ResponseWriter, r *http.Request) error {
	values, err := query(r, "last", "from", "to", "step", "policy", "inline", "pool", "policies", "agents")
	if err != nil {
		return err
	}
	q := TrafficQuery{Tenant: tenantOf(w), Pool: values.Get("pool")}
	if err := q.readTimes(values); err != nil {
		return err
	}
	if err := q.readLists(values); err != nil {
		return err
	}
	out, err := t.Traffic(r.Context(), &q)
	return respond(w, http.StatusOK, out, err)
}

func (q *TrafficQuery) readTimes(values url.Values) (err error) {
	if values.Has("last") && values.Has("from") {
		return Invalid("last", "does not go with from: remove one of them")
	}
	if q.From, err = queryInstant(values, "from"); err != nil {
		return err
	}
	if q.To, err = queryInstant(values, "to"); err != nil {
		return err
	}
	if q.Last, err = queryDuration(values, "last", defaultTrafficTime); err != nil {
		return err
	}
	q.Step, err = queryDuration(values, "step", 0)
	return err
}

func (q *TrafficQuery) readLists(values url.Values) error {
	switch {
	case values.Has("policy") && values.Has("inline"):
		return Invalid("inline", "does not go with policy: remove one of them")
	case values.Has("policy"):
		q.Kind, q.Name = wire.TrafficOfPolicy, values.Get("policy")
	case values.Has("inline"):
		q.Kind, q.Name = wire.TrafficOfInline, values.Get("inline")
	}
	for _, name := range []string{"policy", "inline", "pool"} {
		if len(values.Get(name)) > MaxNameBytes {
			return Invalid(name, "is longer than %d bytes", MaxNameBytes)
		}
	}
	policies, err := queryInt(values, "policies", maxPage, defaultTrafficEntries)
	if err != nil {
		return err
	}
	agents, err := queryInt(values, "agents", maxDeniedAgents, defaultTrafficEntries)
	q.Policies, q.Agents = int(policies), int(agents)
	return err
}

// queryInstant returns the zero time when the parameter is absent.
func queryInstant(q url.Values, name string) (time.Time, error) {
	if !q.Has(name) {
		return time.Time{}, nil
	}
	t, err := literal.Instant(q.Get(name))
	if err != nil {
		return t, Invalid(name, "must be a date or a time with its zone, such as 2027-01-04 or 2027-01-04T14:30:00Z")
	}
	return t, nil
}

// queryDuration returns a positive duration, or def when the parameter is absent.
func queryDuration(q url.Values, name string, def time.Duration) (time.Duration, error) {
	if !q.Has(name) {
		return def, nil
	}
	d, err := literal.Duration(q.Get(name))
	if err != nil || d <= 0 {
		return 0, Invalid(name, "must be a duration such as 10m, 1h or 7d")
	}
	return d, nil
}
