package api

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"mime"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/internal/format/literal"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/rating"
)

// maxStatementDays bounds what one statement reads.
const maxStatementDays = 400

// statement answers GET /v1/agents/{agent}/usage, as JSON or CSV.
func (u usage) statement(w http.ResponseWriter, r *http.Request) error {
	agent, err := pathName(r, "agent", MaxNameBytes)
	if err != nil {
		return err
	}
	ask, err := u.query(w, r, "", GroupByModel, GroupByDay, GroupBySession, GroupByTag, GroupByTeam, GroupByProvider)
	if err != nil {
		return err
	}
	ask.Agent = agent
	ctx, release := detached(r.Context()) // reading a month may take long
	defer release()
	s, err := u.Statement(ctx, ask)
	if err != nil {
		return err
	}
	if err := acquireItems(w, s.Items); err != nil {
		return err
	}
	s.Items, s.Next = ask.Items.cut(s.Items)
	return writeStatement(w, r, s.Next, &s, &s.Items, ask.GroupBy)
}

// ofTenant answers GET /v1/usage, as JSON or CSV.
func (u usage) ofTenant(w http.ResponseWriter, r *http.Request) error {
	ask, err := u.query(w, r, GroupByAgent, GroupByModel, GroupByDay, GroupByParent, GroupBySession, GroupByTag,
		GroupByTeam, GroupByProvider)
	if err != nil {
		return err
	}
	s, err := u.tenantPage(w, r, ask)
	if err != nil {
		return err
	}
	if s.Next != "" && ask.Limit == wholeAgents && wantsCSV(r.Header) {
		return u.exportPages(w, r, ask, s)
	}
	return writeStatement(w, r, s.Next, &s, &s.Items, ask.GroupBy)
}

// wholeAgents is the number of agents in a statement for which the caller has asked for no page. CSV
// goes on beyond it. JSON cannot, because released clients bound the size and the time of a response.
const wholeAgents = 20_000

// exportPages writes the first page and all further ones as one CSV file, with one page in memory.
// An error cuts the connection, so that no client takes a part for the whole.
func (u usage) exportPages(w http.ResponseWriter, r *http.Request, ask StatementQuery, page wire.TenantStatement) (err error) {
	w.Header().Set("Vary", "Accept")
	w.Header().Set("Content-Type", wire.ContentTypeCSV+"; charset=utf-8")
	for isFirst := true; err == nil; isFirst = false {
		_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(defaultPiece)) // a test's writer cannot
		isGone := page.WriteCSVPage(w, ask.GroupBy, isFirst) != nil
		if isGone || page.Next == "" {
			break
		}
		_ = http.NewResponseController(w).SetWriteDeadline(time.Time{}) // HTTP/2 would end the stream while the node computes
		ask.After = page.Next
		page, err = u.tenantPage(w, r, ask)
	}
	return err
}

func (u usage) tenantPage(w http.ResponseWriter, r *http.Request, ask StatementQuery) (wire.TenantStatement, error) {
	ctx, release := detached(r.Context()) // reading a month may take long
	defer release()
	s, err := u.TenantStatement(ctx, ask)
	if err != nil {
		return s, err
	}
	if err := acquireItems(w, s.Items); err != nil {
		return s, err
	}
	var next string
	s.Items, next = ask.Items.cut(s.Items)
	s.Next = cmp.Or(s.Next, next) // of agents, or of items
	return s, nil
}

// The number of items in each ranking of a summary.
const (
	defaultRanked = 10
	maxRanked     = 100
)

// With preferFewAgents in its header Prefer, a caller does without the summary of more than fewAgents.
const (
	preferFewAgents = "agents=few"
	fewAgents       = 10_000
)

// ErrManyAgents reports that more agents have usage or an assignment than StatementQuery.MaxAgents.
var ErrManyAgents = errors.New("the tenant has too many agents for a quick summary")

// summary answers GET /v1/usage/summary.
func (u usage) summary(w http.ResponseWriter, r *http.Request) error {
	q, err := query(r, "from", "to", "period_start", "period_end", "zone", "team", "provider", "limit")
	if err != nil {
		return err
	}
	ask, err := u.period(w, q)
	if err != nil {
		return err
	}
	limit, err := queryInt(q, "limit", maxRanked, defaultRanked)
	if err != nil {
		return err
	}
	ask.Limit = int(limit)
	if prefers(r.Header, preferFewAgents) {
		ask.MaxAgents = fewAgents
	}
	ctx, release := detached(r.Context()) // reading a month may take long
	defer release()
	s, err := u.UsageSummary(ctx, ask)
	if errors.Is(err, ErrManyAgents) {
		w.WriteHeader(http.StatusNoContent)
		return nil
	}
	return respond(w, http.StatusOK, s, err)
}

// query reads the parameters of a statement. groups are the valid dimensions, the default first.
func (u usage) query(w http.ResponseWriter, r *http.Request, groups ...string) (ask StatementQuery, err error) {
	q, err := query(r, "from", "to", "period_start", "period_end", "zone", "team", "provider", "session", "group_by", "after", "limit")
	if err != nil {
		return ask, err
	}
	if ask, err = u.period(w, q); err != nil {
		return ask, err
	}
	ask.Session = q.Get("session")
	if err := checkPrefix("session", ask.Session, maxSessionBytes); err != nil {
		return ask, err
	}
	ask.GroupBy = cmp.Or(q.Get("group_by"), groups[0])
	groups = slices.DeleteFunc(groups, func(g string) bool { return g == "" })
	by := ask.Dimensions()
	if len(by) > 2 || len(by) == 2 && by[0] == by[1] || slices.ContainsFunc(by, func(g string) bool { return !slices.Contains(groups, g) }) {
		return ask, Invalid("group_by", "must be one of %s, or two of them with a comma", strings.Join(groups, ", "))
	}
	after := q.Get("after")
	if checkPrefix("after", after, maxItemKeyBytes) != nil {
		return ask, Invalid("after", "is not the next of a page")
	}
	limit, err := queryInt(q, "limit", maxPage, 0)
	if slices.Contains(by, GroupByAgent) { // A page then has whole agents.
		ask.After, ask.Limit = after, cmp.Or(int(limit), wholeAgents)
		ask.Items = newItemPage(by, "", 0)
	} else {
		ask.Items = newItemPage(by, after, int(limit))
	}
	return ask, err
}

// period reads the parameters that select the usage of a statement: its days, its team and its provider.
func (u usage) period(w http.ResponseWriter, q url.Values) (ask StatementQuery, err error) {
	ask.Tenant = tenantOf(w)
	// The holder of a key with a scope may be the next person with an agent's name. A lead sees what the team has spent.
	ask.Afresh = callerOf(w).Scoped() && !callerOf(w).IsLead()
	ask.Team, ask.Provider = q.Get("team"), q.Get("provider")
	if err := cmp.Or(checkPrefix("team", ask.Team, MaxNameBytes), checkPrefix("provider", ask.Provider, MaxNameBytes)); err != nil {
		return ask, err
	}
	if ask.Team, err = u.permittedTeam(callerOf(w), ask.Team); err != nil {
		return ask, err
	}
	today := u.now()
	if name := q.Get("zone"); name != "" {
		if ask.Zone, err = (&ratelimit.Window{Zone: name}).Location(); err != nil {
			return ask, Invalid("zone", "is not a time zone of the IANA data base, such as Europe/Berlin")
		}
		today = time.UnixMilli(rating.DayStart(rating.DayIn(today.UnixMilli(), ask.Zone)))
	}
	if q.Has("period_start") || q.Has("period_end") {
		ask.From, ask.To, err = daysOfPeriod(q, cmp.Or(ask.Zone, time.UTC))
	} else {
		ask.From, ask.To, err = days(q, today)
	}
	return ask, err
}

// daysOfPeriod reads the parameters period_start and period_end.
func daysOfPeriod(q url.Values, zone *time.Location) (from, to time.Time, err error) {
	if q.Has("from") || q.Has("to") {
		return from, to, Invalid("period_start", "and period_end replace from and to: use only one pair")
	}
	var bounds [2]time.Time
	for i, name := range []string{"period_start", "period_end"} {
		if bounds[i], err = literal.Instant(q.Get(name)); err != nil || bounds[i].Year() <= 1970 {
			return from, to, Invalid(name, "must be a time such as 2026-01-17T00:00:00Z, as a budget reports it")
		}
	}
	if from, to, err = literal.DaysOfPeriod(bounds[0], bounds[1], zone); err != nil {
		return from, to, Invalid("period_start", "and period_end cannot be billed: %v", err)
	}
	if to.Sub(from) >= maxStatementDays*24*time.Hour {
		return from, to, Invalid("period_end", "must be within %d days of period_start", maxStatementDays)
	}
	return from, to, nil
}

// permittedTeam keeps the statements of a lead within the team.
func (u usage) permittedTeam(c *access.Caller, asked string) (string, error) {
	if !c.IsLead() {
		return asked, nil
	}
	own, err := u.teams.TeamLedBy(c)
	if err == nil && cmp.Or(asked, own) != own {
		err = fmt.Errorf("%w: this key shows only the team %q", ErrForbidden, own)
	}
	return own, err
}

// statement is that of an agent or of a tenant.
type statement interface {
	WriteCSV(w io.Writer, groupBy string) error
}

// itemBytes is about the memory of one item of a statement, with its names.
const itemBytes = 320

// acquireItems counts the items of a statement against the share of the tenant, because a slow client keeps them in memory.
func acquireItems(w http.ResponseWriter, items []wire.StatementItem) error {
	return acquireResponse(w, int64(len(items))*itemBytes)
}

// writeStatement writes a statement as JSON or CSV, as requested, with a link to its next page if there is one. items is the field of the
// statement.
func writeStatement(w http.ResponseWriter, r *http.Request, next string, s statement, items *[]wire.StatementItem, groupBy string) error {
	w.Header().Set("Vary", "Accept")
	if next != "" {
		q := r.URL.Query()
		q.Set("after", next)
		w.Header().Set("Link", "<"+r.URL.EscapedPath()+"?"+q.Encode()+`>; rel="next"`)
	}
	switch {
	case wantsCSV(r.Header):
		w.Header().Set("Content-Type", wire.ContentTypeCSV+"; charset=utf-8")
		_ = s.WriteCSV(w, groupBy) // errors are those of the connection
	case len(*items) > maxPage:
		w.Header()["Content-Type"] = typeJSON
		_ = streamStatement(w, s, items) // errors are those of the connection
	default:
		writeJSON(w, http.StatusOK, s)
	}
	return nil
}

// streamedPiece is how much of a statement is written at a time.
const streamedPiece = 32 << 10

// streamStatement writes a statement as writeJSON does, but in pieces, so that the whole JSON text is never in memory.
func streamStatement(w io.Writer, s statement, field *[]wire.StatementItem) error {
	buf := jsonBuffers.Get().(*jsonBuffer)
	defer buf.release()
	items := *field
	*field = []wire.StatementItem{}
	buf.encode(s)
	*field = items
	const opening = `"items":[` // A string cannot contain this, because its quotes are escaped.
	start := bytes.Index(buf.Bytes(), []byte(opening)) + len(opening)
	rest := bytes.Clone(buf.Bytes()[start:])
	buf.Truncate(start)
	for i := range items {
		if i > 0 {
			_ = buf.WriteByte(',') // A buffer returns no errors.
		}
		buf.encode(&items[i])
		buf.Truncate(buf.Len() - len("\n"))
		if buf.Len() >= streamedPiece {
			if _, err := buf.WriteTo(w); err != nil {
				return err
			}
		}
	}
	_, _ = buf.Write(rest)
	_, err := buf.WriteTo(w)
	return err
}

// days reads the parameters from and to. A missing value is the zero time.
func days(q url.Values, today time.Time) (from, to time.Time, err error) {
	day := func(name string) (t time.Time, err error) {
		if !q.Has(name) {
			return t, nil
		}
		if t, err = literal.Day(q.Get(name)); err != nil || t.Year() < 1970 {
			return t, Invalid(name, "must be a day such as 2026-01-31")
		}
		return t, nil
	}
	if from, err = day("from"); err != nil {
		return from, to, err
	}
	if to, err = day("to"); err != nil {
		return from, to, err
	}
	last := to
	if !q.Has("to") {
		last = today
	}
	switch {
	case !q.Has("from"):
	case last.Before(from):
		return from, to, Invalid("to", "must not be before from")
	case last.Sub(from) >= maxStatementDays*24*time.Hour:
		return from, to, Invalid("to", "must be within %d days of from; it is today when it is not given", maxStatementDays)
	}
	return from, to, nil
}

func wantsCSV(h http.Header) bool {
	for part := range strings.SplitSeq(h.Get("Accept"), ",") {
		if base, _, err := mime.ParseMediaType(strings.TrimSpace(part)); err == nil && base == wire.ContentTypeCSV {
			return true
		}
	}
	return false
}
