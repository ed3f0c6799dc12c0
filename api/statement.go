package api

import (
	"cmp"
	"encoding/csv"
	"mime"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/literal"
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
	ask, p, err := u.query(w, r, "", GroupByModel, GroupByDay, GroupBySession, GroupByTag)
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
	s.Items, s.Next = p.cut(s.Items, ask.GroupBy)
	return writeStatement(w, r, s.Next, s, func(out *csv.Writer) { writeItems(out, s.Agent, s.Currency, ask.GroupBy, s.Items) })
}

// ofTenant answers GET /v1/usage, as JSON or CSV.
func (u usage) ofTenant(w http.ResponseWriter, r *http.Request) error {
	ask, p, err := u.query(w, r, GroupByAgent, GroupByModel, GroupByDay, GroupByParent, GroupBySession, GroupByTag)
	if err != nil {
		return err
	}
	if ask.GroupBy == GroupByAgent {
		ask.After, ask.Limit = p.after, p.limit
		if p.limit == 0 {
			ask.Limit = maxPage
		}
	}
	ctx, release := detached(r.Context()) // reading a month may take long
	defer release()
	s, err := u.TenantStatement(ctx, ask)
	if err != nil {
		return err
	}
	if ask.GroupBy != GroupByAgent {
		s.Items, s.Next = p.cut(s.Items, ask.GroupBy)
	}
	return writeStatement(w, r, s.Next, s, func(out *csv.Writer) { writeItems(out, "", s.Currency, ask.GroupBy, s.Items) })
}

// query reads the parameters of a statement. groups are the valid values of group_by, the default first.
func (u usage) query(w http.ResponseWriter, r *http.Request, groups ...string) (ask StatementQuery, p itemPage, err error) {
	q, err := query(r, "from", "to", "zone", "group_by", "after", "limit")
	if err != nil {
		return ask, p, err
	}
	ask = StatementQuery{Tenant: tenantOf(w), GroupBy: groups[0]}
	if by := q.Get("group_by"); by != "" {
		if ask.GroupBy = by; !slices.Contains(groups, by) {
			return ask, p, Invalid("group_by", "must be one of %s",
				strings.Join(slices.DeleteFunc(groups, func(g string) bool { return g == "" }), ", "))
		}
	}
	today := u.now()
	if name := q.Get("zone"); name != "" {
		if ask.Zone, err = (&ratelimit.Window{Zone: name}).Location(); err != nil {
			return ask, p, Invalid("zone", "is not a time zone of the IANA data base, such as Europe/Berlin")
		}
		today = time.UnixMilli(rating.DayStart(rating.DayIn(today.UnixMilli(), ask.Zone)))
	}
	if ask.From, ask.To, err = days(q, today); err != nil {
		return ask, p, err
	}
	if p.after = q.Get("after"); checkPrefix("after", p.after, maxItemKeyBytes) != nil {
		return ask, p, Invalid("after", "is not the next of a page")
	}
	limit, err := queryInt(q, "limit", maxPage, 0)
	p.limit = int(limit)
	return ask, p, err
}

// maxItemKeyBytes bounds the after of a statement: a day, a slash and a model.
const maxItemKeyBytes = len(time.DateOnly) + 1 + MaxNameBytes

// itemPage is the requested page of a statement's items. Each page computes the whole statement again, so that the node
// keeps no state between pages.
type itemPage struct {
	after string
	limit int // 0 = all
}

// cut returns the items of the page, and the after of the next page.
func (p itemPage) cut(items []wire.StatementItem, by string) (page []wire.StatementItem, next string) {
	slices.SortStableFunc(items, func(a, b wire.StatementItem) int { return cmp.Compare(itemKey(&a, by), itemKey(&b, by)) })
	for len(items) > 0 && p.after != "" && itemKey(&items[0], by) <= p.after {
		items = items[1:]
	}
	if p.limit == 0 || len(items) <= p.limit {
		return items, ""
	}
	return items[:p.limit], itemKey(&items[p.limit-1], by)
}

// itemKey is the position of an item in its statement, for the parameter after.
func itemKey(it *wire.StatementItem, by string) string {
	switch by {
	case GroupByModel:
		return it.Model
	case GroupByDay:
		return it.Day
	}
	return it.Day + "/" + it.Model + labelOf(it) // never empty, also for the item without a label
}

// labelOf returns the parent, the session or the tag of an item, which has at most one of them.
func labelOf(it *wire.StatementItem) string { return cmp.Or(it.Parent, it.Session, it.Tag) }

// writeStatement writes a statement as JSON or CSV, as requested, with a link to its next page if there is one.
func writeStatement(w http.ResponseWriter, r *http.Request, next string, s any, lines func(*csv.Writer)) error {
	w.Header().Set("Vary", "Accept")
	if next != "" {
		q := r.URL.Query()
		q.Set("after", next)
		w.Header().Set("Link", "<"+r.URL.EscapedPath()+"?"+q.Encode()+`>; rel="next"`)
	}
	if !wantsCSV(r.Header) {
		writeJSON(w, http.StatusOK, s)
		return nil
	}
	w.Header().Set("Content-Type", wire.ContentTypeCSV+"; charset=utf-8")
	out := csv.NewWriter(w)
	lines(out)
	out.Flush() // later errors are those of the connection
	return nil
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

// textCell returns the cell for a name. A spreadsheet evaluates cells that begin like a formula; the added quote prevents
// that and is not shown.
func textCell(name string) string {
	if first, _ := utf8.DecodeRuneInString(name); strings.ContainsRune("=+-@＝＋－＠", first) {
		return "'" + name
	}
	return name
}

// writeItems writes items as lines of CSV. agent is the agent of items that do not name one. A label that the statement is
// grouped by is the last column, so that the others keep their positions.
func writeItems(out *csv.Writer, agent, currency, by string, items []wire.StatementItem) {
	// An empty amount says that all of an item has no price. Only a statement with partial amounts needs another column.
	partial := slices.ContainsFunc(items, func(it wire.StatementItem) bool { return it.Incomplete })
	write := func(label, incomplete string, cells []string) {
		if by == GroupByParent || by == GroupBySession || by == GroupByTag {
			cells = append(cells, textCell(label))
		}
		if partial {
			cells = append(cells, incomplete)
		}
		_ = out.Write(cells)
	}
	write(by, "incomplete", []string{
		"agent", "day", "model", "requests", "input_tokens", "cached_input_tokens", "output_tokens", "reasoning_tokens", "amount", "currency",
	})
	n := func(v uint64) string { return strconv.FormatUint(v, 10) }
	for i := range items {
		it := &items[i]
		amount, in := "", ""
		if it.Amount != nil {
			amount, in = it.Amount.String(), currency
		}
		write(labelOf(it), strconv.FormatBool(it.Incomplete), []string{
			textCell(cmp.Or(it.Agent, agent)), it.Day, textCell(it.Model), n(it.Count()), n(it.InputTokens),
			n(it.CachedInputTokens), n(it.OutputTokens), n(it.ReasoningTokens), amount, in,
		})
	}
}
