package trace

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/openclaw/clawd/internal/cli/tabular"
)

// Formats of published traces. Each is a table with known columns.
const (
	// Counts has the requests of each second: second,requests or second,<id>,requests.
	Counts = "counts"
	// Azure has a TIMESTAMP per request (Azure LLM inference traces).
	Azure = "azure"
	// BurstGPT has a Timestamp in seconds per request. Each model is an agent.
	BurstGPT = "burstgpt"
	// Mooncake is JSON Lines with a timestamp in milliseconds.
	Mooncake = "mooncake"
	// ServeGen has window_start_s,client,rate_rps,cv. The arrivals are random, with gamma
	// distributed gaps of this rate and coefficient of variation.
	ServeGen = "servegen"
)

// Formats lists the formats of Source.
var Formats = slices.Concat([]string{Counts, Azure, BurstGPT, Mooncake, ServeGen}, tabular.Kinds)

// layout is the meaning of the columns of a format.
type layout struct {
	format string
	kind   string
	known  []string // keys of the columns by which the format is recognised
	time   string
	unit   time.Duration
	agent  string
}

var layouts = []layout{
	{format: Counts, kind: tabular.CSV, known: []string{"second", "requests"}, time: "second"},
	{format: Azure, kind: tabular.CSV, known: []string{"timestamp", "contexttokens", "generatedtokens"}, time: "timestamp"},
	{
		format: BurstGPT, kind: tabular.CSV, known: []string{"timestamp", "model", "requesttokens", "responsetokens"}, time: "timestamp",
		unit: time.Second, agent: "model",
	},
	{format: Mooncake, kind: tabular.JSON, known: []string{"timestamp", "inputlength"}, time: "timestamp", unit: time.Millisecond},
	{format: ServeGen, kind: tabular.CSV, known: []string{"windowstarts", "client", "raterps", "cv"}, time: "windowstarts", unit: time.Second},
}

// Names of columns, as keys of package tabular, the best ones first. A request counts at its
// arrival, so the beginning of a call comes before other times.
var (
	TimeKeys = strings.Fields(`second requestcreationtime starttime requeststarttime startedat requestcreatedat createdat requesttime
		timestamp time ts datetime eventtime occurredat timelocal timeiso8601 msec date endtime`)
	AgentKeys = strings.Fields(`agent agentid agentname user userid enduser enduserid username requestuserid useridentifier customer customerid
		consumer remoteuser tenant account apikeyalias keyalias keyname apikeyid apikey`)
	addressKeys = strings.Fields("client clientip remoteaddr remoteaddress xforwardedfor cip sourceip ip downstreamremoteaddress")
	tokenKeys   = strings.Fields("tokens totaltokens tokencount usagetotaltokens usagetotal")
	InputKeys   = strings.Fields("prompttokens inputtokens contexttokens requesttokens inputlength usageprompttokens usageinputtokens " +
		"usageinput")
	OutputKeys = strings.Fields("completiontokens outputtokens generatedtokens responsetokens outputlength usagecompletiontokens " +
		"usageoutputtokens usageoutput")
	moneyKeys    = strings.Fields("money spend cost totalcost costusd responsecost calculatedtotalcost")
	RequestsKeys = strings.Fields("requests requestcount numrequests nummodelrequests")
	endKeys      = strings.Fields("endtime endedat")
)

// binding is the columns from which requests are read; -1 is none.
type binding struct {
	layout   *layout
	time     []int // two if date and time are separate
	agent    int
	address  int // instead of an empty agent
	requests int
	tokens   []int // added up
	money    int
	unpriced int // rows whose money is not a number
	instants tabular.Instants
	numbers  tabular.Numbers
}

// bind finds the meaning of the columns.
func (s *Source) bind(t *tabular.Reader, l *layout) (*binding, error) {
	b := &binding{layout: l, agent: -1, address: -1, requests: -1, money: -1}
	b.instants = tabular.Instants{Zone: s.Zone, Order: s.DateOrder, Unit: s.TimeUnit}
	if l != nil {
		b.instants.RelativeUnit = l.unit
	}
	if err := b.findTime(t, s.Columns["time"]); err != nil {
		return nil, err
	}
	if err := b.findAgent(t, s.Columns["agent"]); err != nil {
		return nil, err
	}
	if err := b.findCost(t, s.Columns); err != nil {
		return nil, err
	}
	if err := b.findTotals(t); err != nil {
		return nil, err
	}
	return b, t.Use(b.columns()...)
}

func (b *binding) columns() []int {
	all := slices.Concat(b.time, b.tokens, []int{b.agent, b.address, b.requests, b.money})
	return slices.DeleteFunc(all, func(i int) bool { return i < 0 })
}

// findTime takes the column that the user or the format names, or the first one with a usual
// name, or the only one with times.
func (b *binding) findTime(t *tabular.Reader, name string) error {
	if name == "" && b.layout != nil {
		if t.Find(b.layout.time) < 0 {
			return fmt.Errorf("the header lacks the column %q", b.layout.time)
		}
		name = b.layout.time
	}
	if name != "" {
		i, err := t.Column(name)
		if err != nil {
			return err
		}
		if err := b.learnTime(t, i); err != nil {
			return fmt.Errorf("column %s: %w", t.Columns[i], err)
		}
		return nil
	}
	var unclear *tabular.AmbiguousError
	for _, key := range TimeKeys {
		i := t.Find(key)
		if i < 0 {
			continue
		}
		switch err := b.learnTime(t, i); {
		case err == nil:
			return nil
		case errors.As(err, &unclear):
			return fmt.Errorf("column %s: %w", t.Columns[i], err)
		}
	}
	var found []int
	for i := range t.Columns {
		trial := *b
		if trial.learnTime(t, i) == nil && !trial.instants.Relative {
			found = append(found, i)
		}
	}
	switch len(found) {
	case 0:
		return fmt.Errorf("no column has times such as 2026-01-31T12:00:00Z: the columns are %s", t.Names())
	case 1:
		return b.learnTime(t, found[0])
	}
	var names []string
	for _, i := range found {
		names = append(names, t.Columns[i])
	}
	return &ColumnError{"time", names}
}

// ErrTotals reports a file that does not tell when the requests arrived.
var ErrTotals = errors.New("replay needs a row for each request or each second")

// ColumnError reports that several columns can have a meaning.
type ColumnError struct {
	Meaning string
	Columns []string
}

func (e *ColumnError) Error() string {
	return fmt.Sprintf("several columns can be the %s: %s", e.Meaning, strings.Join(e.Columns, ", "))
}

// learnTime binds a column if it has times.
func (b *binding) learnTime(t *tabular.Reader, i int) error {
	values := t.Values(i)
	trial := b.instants
	columns := []int{i}
	if date := t.Find("date"); date >= 0 && date != i && len(values) > 0 && strings.Count(values[0], ":") > 0 &&
		len(values[0]) <= len("15:04:05.000000") {
		columns = []int{date, i}
		values = nil
		for _, row := range t.Sample {
			values = append(values, row.Fields[date]+" "+row.Fields[i])
		}
	}
	if err := trial.Learn(t.Columns[i], values); err != nil {
		return err
	}
	b.time, b.instants = columns, trial
	return nil
}

func (b *binding) findAgent(t *tabular.Reader, name string) (err error) {
	switch {
	case name == "-":
	case name != "":
		b.agent, err = t.Column(name)
	case b.layout != nil && b.layout.format == Counts && t.Find("second") == 0 && t.Find("requests") <= 2:
		if t.Find("requests") == 2 {
			b.agent = 1
		}
	case b.layout != nil && b.layout.format != Counts:
		if b.layout.agent != "" {
			b.agent, err = t.Column(b.layout.agent)
		}
	default:
		b.agent = firstWithValues(t, AgentKeys)
		if t.Kind != tabular.CSV && t.Kind != tabular.JSON || b.agent < 0 { // a log has users of some requests only
			b.address = firstWithValues(t, addressKeys)
		}
	}
	return err
}

func firstWithValues(t *tabular.Reader, keys []string) int {
	for _, key := range keys {
		if i := t.Find(key); i >= 0 && len(t.Values(i)) > 0 {
			return i
		}
	}
	return -1
}

func (b *binding) findCost(t *tabular.Reader, names map[string]string) error {
	switch name := names["tokens"]; name {
	case "":
		if i := t.Find(tokenKeys...); i >= 0 {
			b.tokens = []int{i}
		} else if in, out := t.Find(InputKeys...), t.Find(OutputKeys...); in >= 0 && out >= 0 {
			b.tokens = []int{in, out}
		}
	case "-":
	default:
		i, err := t.Column(name)
		if err != nil {
			return err
		}
		b.tokens = []int{i}
	}
	b.money = t.Find(moneyKeys...)
	if name := names["money"]; name != "" {
		var err error
		if b.money, err = t.Column(name); err != nil {
			return err
		}
	}
	if b.money >= 0 {
		b.numbers.Learn(t.Values(b.money))
	}
	return nil
}

// findTotals finds a column with numbers of requests. They must be those of one second, because a
// limit depends on when the requests arrive.
func (b *binding) findTotals(t *tabular.Reader) error {
	b.requests = t.Find(RequestsKeys...)
	if b.requests < 0 || b.layout != nil && b.layout.format == Counts {
		return nil
	}
	gap := int64(0)
	if end := t.Find(endKeys...); end >= 0 {
		from, err1 := b.instants.Parse(t.Sample[0].Fields[b.time[0]])
		to, err2 := b.instants.Parse(t.Sample[0].Fields[end])
		if errors.Join(err1, err2) == nil {
			gap = to - from
		}
	} else {
		gap = b.smallestGap(t)
	}
	if gap > int64(time.Second) {
		return fmt.Errorf("%w: each row has the total of %v in the column %s; export single requests, or totals per second",
			ErrTotals, time.Duration(gap), t.Columns[b.requests])
	}
	return nil
}

func (b *binding) smallestGap(t *tabular.Reader) (gap int64) {
	var times []int64
	for _, row := range t.Sample {
		if at, err := b.instant(row.Fields); err == nil {
			times = append(times, at)
		}
	}
	slices.Sort(times)
	for i := 1; i < len(times); i++ {
		if d := times[i] - times[i-1]; d > 0 && (gap == 0 || d < gap) {
			gap = d
		}
	}
	return gap
}

func (b *binding) instant(fields []string) (int64, error) {
	text := fields[b.time[0]]
	if len(b.time) == 2 {
		text += " " + fields[b.time[1]]
	}
	return b.instants.Parse(text)
}

// describe lists what was read from where.
func (b *binding) describe(t *tabular.Reader) (columns []Column) {
	name := func(indexes ...int) string {
		var names []string
		for _, i := range indexes {
			if i >= 0 {
				names = append(names, t.Columns[i])
			}
		}
		return strings.Join(names, " + ")
	}
	at := name(b.time...)
	switch {
	case b.instants.Relative:
		at += ", " + b.instants.UnitName() + " since the start"
	case b.instants.Unit != 0:
		at += ", " + b.instants.UnitName() + " since 1970"
	case b.instants.Zoneless && b.instants.Zone != nil:
		at += ", in " + b.instants.Zone.String()
	case b.instants.Zoneless:
		at += ", without a time zone, read as UTC"
	}
	columns = append(columns, Column{"time", at})
	switch {
	case b.agent < 0 && b.address < 0:
		columns = append(columns, Column{"agent", "none: all requests count together"})
	case b.agent < 0:
		columns = append(columns, Column{"agent", name(b.address)})
	case b.address >= 0:
		columns = append(columns, Column{"agent", name(b.agent) + ", or " + name(b.address) + " where it is empty"})
	default:
		columns = append(columns, Column{"agent", name(b.agent)})
	}
	if b.requests >= 0 {
		columns = append(columns, Column{"requests", name(b.requests) + ", spread evenly over each second"})
	}
	if len(b.tokens) > 0 {
		columns = append(columns, Column{"tokens", name(b.tokens...)})
	} else {
		columns = append(columns, Column{"tokens", "none: each request counts as 1"})
	}
	if b.money >= 0 {
		columns = append(columns, Column{"money", name(b.money)})
	}
	return columns
}
