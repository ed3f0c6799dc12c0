package main

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/tabular"
	"github.com/openclaw/clawd/internal/trace"
	"github.com/openclaw/clawd/rating"
)

// Names of columns, as keys of package tabular.
var (
	eventIDKeys   = strings.Fields("eventid requestid callid generationid id")
	modelKeys     = strings.Fields("model modelname modelid requestmodel providedmodelname responsemodel")
	cachedKeys    = strings.Fields("cachedinputtokens inputcachedtokens cachedtokens cachereadinputtokens prompttokensdetailscachedtokens inputtokensdetailscachedtokens usageprompttokensdetailscachedtokens usageinputtokensdetailscachedtokens usagecachereadinputtokens")
	reasoningKeys = strings.Fields("reasoningtokens outputreasoningtokens completiontokensdetailsreasoningtokens outputtokensdetailsreasoningtokens usagecompletiontokensdetailsreasoningtokens usageoutputtokensdetailsreasoningtokens")
	writtenKeys   = strings.Fields("cachewritetokens cachecreationinputtokens usagecachecreationinputtokens")
	audioInKeys   = strings.Fields("audioinputtokens prompttokensdetailsaudiotokens usageprompttokensdetailsaudiotokens")
	audioOutKeys  = strings.Fields("audiooutputtokens completiontokensdetailsaudiotokens usagecompletiontokensdetailsaudiotokens")
	tierKeys      = strings.Fields("servicetier usageservicetier")
	sessionKeys   = strings.Fields("session sessionid")
	occurredKeys  = append([]string{"occurredat"}, trace.TimeKeys...)
)

// usageColumns are the names for --columns, in the order in which they are shown.
var usageColumns = []string{
	"id", "time", "agent", "model", "input", "output", "cached", "reasoning", "written", "audio-in", "audio-out",
	"images", "seconds", "characters", "searches", "requests", "tier", "session", "tag",
}

// usageFile reads usage events from a table.
type usageFile struct {
	table    *tabular.Reader
	column   map[string]int   // by the names of usageColumns
	others   map[string][]int // for rows without a value in that column
	read     map[int]bool     // columns from which a value was taken
	separate []int            // columns of cached tokens that were added to the input
	keys     []string         // of the columns
	cloud    bool             // CloudEvents: the source is part of the ID
	source   int
	instants tabular.Instants
	numbers  tabular.Numbers
	defaults client.UsageEvent
	seen     map[[8]byte]uint32 // events without an ID, by content
}

// maxWithoutID bounds the memory for events whose ID comes from their content.
const maxWithoutID = 20_000_000

// newUsageFile finds the columns of usage events.
func newUsageFile(t *tabular.Reader, f *inputFlags, defaults client.UsageEvent) (*usageFile, error) {
	instants, err := f.instants()
	if err != nil {
		return nil, err
	}
	u := &usageFile{table: t, column: make(map[string]int), source: -1, instants: instants, defaults: defaults, seen: make(map[[8]byte]uint32)}
	u.cloud = t.Find("specversion") >= 0 && t.Find("id") >= 0 && t.Find("source") >= 0
	if u.cloud {
		u.source = t.Find("source")
	}
	usual := map[string][]string{
		"id": eventIDKeys, "time": occurredKeys, "agent": trace.AgentKeys, "model": modelKeys, "input": trace.InputKeys, "output": trace.OutputKeys,
		"cached": cachedKeys, "reasoning": reasoningKeys, "requests": trace.RequestsKeys, "session": sessionKeys,
		"written": writtenKeys, "audio-in": audioInKeys, "audio-out": audioOutKeys, "tier": tierKeys, "tag": {"tag"},
		"images": {"images"}, "seconds": {"seconds"}, "characters": {"characters"}, "searches": {"searches", "usageservertoolusewebsearchrequests"},
	}
	for name, keys := range usual {
		if u.column[name], err = u.find(name, keys, f.columns[name]); err != nil {
			return nil, err
		}
	}
	for name := range f.columns {
		if !slices.Contains(usageColumns, name) {
			return nil, usagef("--columns has %q, want one of %s", name, strings.Join(usageColumns, ", "))
		}
	}
	if err := u.check(); err != nil {
		return nil, err
	}
	used := u.findOthers(usual, f.columns)
	for _, i := range u.column {
		if i >= 0 {
			used = append(used, i)
		}
	}
	if u.source >= 0 {
		used = append(used, u.source)
	}
	return u, t.Use(used...)
}

// find returns the column that the user names, or the first one with a usual name and a value, or
// -1. The members of a CloudEvent are in its data.
func (u *usageFile) find(name string, keys []string, given string) (int, error) {
	switch {
	case given == "-":
		return -1, nil
	case given != "":
		return u.table.Column(given)
	}
	for _, key := range keys {
		if u.cloud {
			if i := u.table.Find("data" + key); i >= 0 {
				return i, nil
			}
			if name != "time" && name != "id" {
				continue
			}
		}
		if i := u.table.Find(key); i >= 0 && len(u.table.Values(i)) > 0 {
			return i, nil
		}
	}
	return -1, nil
}

// findOthers finds the columns that single rows may have instead, and returns them all. A log can mix the
// responses of several providers, and the first cached call can come after the rows of the sample.
func (u *usageFile) findOthers(usual map[string][]string, given map[string]string) (all []int) {
	u.others, u.read = make(map[string][]int), make(map[int]bool)
	for _, name := range usageColumns {
		// Another column of IDs, times, agents or models would have another meaning.
		if given[name] != "" || name == "id" || name == "time" || u.column[name] >= 0 && (name == "agent" || name == "model") {
			continue
		}
		for _, key := range usual[name] {
			if u.cloud {
				key = "data" + key
			}
			if i := u.table.Expect(key); i >= 0 && i != u.column[name] {
				u.others[name], all = append(u.others[name], i), append(all, i)
			}
		}
	}
	for _, name := range u.table.Columns {
		u.keys = append(u.keys, tabular.Key(name))
	}
	return all
}

// columnIn returns the column in which a row has a value, else the usual one, which may be -1.
func (u *usageFile) columnIn(row *tabular.Row, name string) int {
	usual := u.column[name]
	if usual >= 0 && !tabular.Missing(row.Fields[usual]) {
		return usual
	}
	for _, i := range u.others[name] {
		if row.Fields[i] != "" && !tabular.Missing(row.Fields[i]) {
			u.read[i] = true
			return i
		}
	}
	return usual
}

// besideInput returns the columns of a row whose tokens its input does not contain. Anthropic counts cached
// tokens beside input_tokens, all others within it.
func (u *usageFile) besideInput(row *tabular.Row, input int) (columns []int) {
	if input < 0 || !strings.HasSuffix(u.keys[input], "inputtokens") {
		return nil
	}
	for _, part := range [][2]string{{"cached", "cachereadinputtokens"}, {"written", "cachecreationinputtokens"}} {
		if i := u.columnIn(row, part[0]); i >= 0 && strings.HasSuffix(u.keys[i], part[1]) {
			columns = append(columns, i)
			if !slices.Contains(u.separate, i) {
				u.separate = append(u.separate, i)
			}
		}
	}
	return columns
}

// check reports what is missing, and learns how times and numbers are written.
func (u *usageFile) check() error {
	t, c := u.table, u.column
	missing := func(what, remedy string) error {
		return withHint(fmt.Errorf("no column has the %s: the columns are %s", what, strings.Join(t.Columns, ", ")), "%s", remedy)
	}
	switch {
	case c["agent"] < 0 && u.defaults.Agent == "":
		return missing("agent", "name it with --columns agent=NAME, or pass --agent for all events")
	case c["model"] < 0 && u.defaults.Model == "":
		return missing("model", "name it with --columns model=NAME, or pass --model for all events")
	case max(c["input"], c["output"], c["images"], c["seconds"], c["characters"], c["searches"]) < 0:
		return missing("input or output tokens", "name them with --columns input=NAME,output=NAME")
	case c["time"] < 0 && u.defaults.OccurredAt == 0:
		return missing("time", "name it with --columns time=NAME, or pass --at for all events; without it, a later import would count the events again")
	}
	if c["time"] >= 0 {
		if err := u.instants.Learn(t.Columns[c["time"]], t.Values(c["time"])); err != nil {
			return fmt.Errorf("column %s: %w", t.Columns[c["time"]], err)
		}
		if u.instants.Relative {
			return fmt.Errorf("column %s has no times since 1970", t.Columns[c["time"]])
		}
	}
	return nil
}

// describe lists the columns of the rows that were read.
func (u *usageFile) describe() (columns []trace.Column) {
	for _, name := range usageColumns {
		i := u.column[name]
		var names []string
		if i >= 0 {
			names = append(names, u.table.Columns[i])
		}
		for _, k := range u.others[name] {
			if u.read[k] {
				names = append(names, u.table.Columns[k])
			}
		}
		from := strings.Join(names, " or ")
		switch {
		case name == "id" && i < 0:
			columns = append(columns, trace.Column{Name: name, From: "none: made from the content of the event, so that a repeated import counts nothing twice"})
		case from == "":
			continue
		case name == "input" && len(u.separate) > 0:
			for _, k := range u.separate {
				from += " + " + u.table.Columns[k]
			}
			columns = append(columns, trace.Column{Name: name, From: from})
		case name == "time" && u.instants.Zoneless:
			zone := "UTC"
			if u.instants.Zone != nil {
				zone = u.instants.Zone.String()
			}
			columns = append(columns, trace.Column{Name: name, From: from + ", without a time zone, read as " + zone})
		default:
			columns = append(columns, trace.Column{Name: name, From: from})
		}
	}
	return columns
}

// filedEvent is an event and the line of its row.
type filedEvent struct {
	client.UsageEvent
	source string // of a CloudEvent
	line   int
}

// next returns io.EOF at the end, and a *tabular.RowError for an invalid row.
func (u *usageFile) next() (filedEvent, error) {
	row, err := u.table.Next()
	if err != nil {
		return filedEvent{}, err
	}
	e, err := u.event(&row)
	if err != nil {
		return e, &tabular.RowError{Line: row.Line, Reason: err.Error()}
	}
	return e, nil
}

func (u *usageFile) event(row *tabular.Row) (e filedEvent, err error) {
	text := func(name string) string {
		if i := u.columnIn(row, name); i >= 0 {
			return strings.Clone(tabular.Clean(row.Fields[i]))
		}
		return ""
	}
	e = filedEvent{UsageEvent: u.defaults, line: row.Line}
	for _, field := range []struct {
		name string
		to   *string
	}{{"id", &e.EventID}, {"agent", &e.Agent}, {"model", &e.Model}, {"session", &e.Session}, {"tag", &e.Tag}, {"tier", &e.ServiceTier}} {
		if value := text(field.name); value != "" {
			*field.to = value
		}
		if !utf8.ValidString(*field.to) {
			return e, fmt.Errorf("%s is not UTF-8: name the encoding with --encoding", field.name)
		}
	}
	e.ServiceTier = strings.ToLower(e.ServiceTier)
	switch {
	case e.Agent == "":
		return e, errors.New("agent is empty")
	case e.Model == "":
		return e, errors.New("model is empty")
	}
	if at := text("time"); at != "" {
		ns, err := u.instants.Parse(at)
		if err != nil {
			return e, fmt.Errorf("time is %.100q: %w", at, err)
		}
		e.OccurredAt = rating.UnixMS(ns / int64(time.Millisecond))
	}
	if e.OccurredAt == 0 {
		return e, errors.New("time is empty")
	}
	if err := u.quantities(row, &e); err != nil {
		return e, err
	}
	if u.cloud && e.EventID != "" && u.column["id"] == u.table.Find("id") {
		e.source = strings.Clone(row.Fields[u.source])
	}
	if e.EventID == "" {
		return e, u.identify(&e)
	}
	return e, nil
}

func (u *usageFile) quantities(row *tabular.Row, e *filedEvent) error {
	for _, q := range []struct {
		name string
		to   *uint64
	}{
		{"input", &e.InputTokens},
		{"output", &e.OutputTokens},
		{"cached", &e.CachedInputTokens},
		{"reasoning", &e.ReasoningTokens},
		{"requests", &e.Requests},
		{"written", &e.CacheWriteTokens},
		{"audio-in", &e.AudioInputTokens},
		{"audio-out", &e.AudioOutputTokens},
		{"images", &e.Images},
		{"seconds", &e.Seconds},
		{"characters", &e.Characters},
		{"searches", &e.Searches},
	} {
		columns := []int{u.columnIn(row, q.name)}
		if q.name == "input" {
			columns = append(columns, u.besideInput(row, columns[0])...)
		}
		for _, i := range columns {
			if i < 0 || tabular.Missing(row.Fields[i]) {
				continue
			}
			n, err := u.numbers.Whole(row.Fields[i])
			if _, unclear := errors.AsType[*tabular.AmbiguousError](err); unclear {
				return fmt.Errorf("%s: %w: write it without a separator", u.table.Columns[i], err)
			}
			if err != nil || n < 0 {
				return fmt.Errorf("%s is %.100q: want a whole number", u.table.Columns[i], row.Fields[i])
			}
			*q.to += uint64(n)
		}
	}
	return e.Validate()
}

// identify gives an event an ID that follows from its content. Equal events are numbered, so that
// each counts; their order does not matter.
func (u *usageFile) identify(e *filedEvent) error {
	h := sha256.New()
	for _, s := range []string{e.Agent, e.Model, e.Session, e.Tag} {
		fmt.Fprintf(h, "%d:%s", len(s), s)
	}
	quantities := e.Quantities()
	_ = binary.Write(h, binary.BigEndian, append(quantities[:], e.Images, e.Seconds, e.Characters, e.Searches, uint64(e.OccurredAt))) // a hash returns no error
	sum := h.Sum(nil)
	key := [8]byte(sum)
	if len(u.seen) >= maxWithoutID {
		return fmt.Errorf("more than %d events have no ID: add a column with IDs, or split the file", maxWithoutID)
	}
	u.seen[key]++
	e.EventID = fmt.Sprintf("import-%s-%d", hex.EncodeToString(sum[:16]), u.seen[key])
	return nil
}
