// Package catalog contains the prices that are included in clawd: list prices of public providers in US dollars, with the context
// window and the largest output of each model.
//
// `make prices` generates prices.tsv from two public lists, whose licences are in NOTICE. The table is indexed at its first use,
// and a line is parsed when it is asked for. Everything is safe for concurrent use.
package catalog

import (
	_ "embed"
	"fmt"
	"iter"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/openclaw/clawd/internal/llm/modelname"
	"github.com/openclaw/clawd/rating"
)

// Currency is the currency of all included prices.
const Currency = "USD"

// The table has comments that begin with "#", and lines with fields that tabs separate:
//
//	date      DATE
//	source    LETTER  NAME AND VERSION
//	P/MODEL   LETTER  CONTEXT  OUTPUT  PRICE...
//
// A price is SUFFIX=input,output,cached,reasoning,request; an empty or missing amount is the default. The price without a suffix
// ends a set. A field "from DATE" begins a set that the provider has announced for that date.
//
//go:embed prices.tsv
var embedded string

// Notice has the credits and the licence of the included prices.
//
//go:embed NOTICE
var Notice string

// Included is the table in this binary.
var Included = New(embedded)

// UnknownRoute is the model of a call to an unknown route whose request names none. Its price is an assumption: a cent for the call,
// and the tokens that the answer states like those of a large model.
const UnknownRoute = "unknown-route"

var unknownRoutePrice = rating.Price{
	Currency: Currency, Source: "clawd", EffectiveFrom: 1,
	InputPerMillion: 5 * rating.Unit, OutputPerMillion: 25 * rating.Unit, PerRequest: rating.Unit / 100,
}

// Table is a list of prices. It implements rating.Catalog.
type Table struct {
	index     func() *index
	relatives func() []relative
	outputs   func() map[string]uint64
}

type index struct {
	date      rating.UnixMS
	sources   map[string]string // by letter
	keys      []string          // PROVIDER/MODEL, in the order of the table
	lines     map[string]string // the fields after the key
	providers map[string]bool
}

// New returns the table with this text. Lines that cannot be read have no listing; Check reports them.
func New(text string) *Table {
	t := &Table{index: sync.OnceValue(func() *index {
		x := &index{sources: make(map[string]string), lines: make(map[string]string, strings.Count(text, "\n"))}
		x.providers = make(map[string]bool)
		for line := range strings.Lines(text) {
			key, rest, _ := strings.Cut(strings.TrimRight(line, "\r\n"), "\t")
			switch {
			case key == "date":
				x.date, _ = parseDate(rest) // without a date, no line can be read
			case key == "source":
				letter, name, _ := strings.Cut(rest, "\t")
				x.sources[letter] = name
			case key != "" && key[0] != '#':
				x.keys, x.lines[key] = append(x.keys, key), rest
				provider, _, _ := strings.Cut(key, "/")
				x.providers[provider] = true
			}
		}
		return x
	})}
	t.relatives = sync.OnceValue(func() []relative { return t.index().listRelatives() })
	t.outputs = sync.OnceValue(func() map[string]uint64 { return t.index().listOutputs() })
	return t
}

// Date returns the day on which the prices were read from their sources.
func (t *Table) Date() time.Time { return time.UnixMilli(int64(t.index().date)).UTC() }

// Sources returns the names and versions of the lists that the table was made from.
func (t *Table) Sources() string {
	var names []string
	for _, source := range t.index().sources {
		names = append(names, strings.Split(source, ", ")...)
	}
	slices.Sort(names)
	return strings.Join(slices.Compact(names), " and ")
}

// Len returns the number of models.
func (t *Table) Len() int { return len(t.index().keys) }

// Knows reports whether the table has prices of a provider, which is a name or a host.
func (t *Table) Knows(provider string) bool { return t.index().providers[modelname.Provider(provider)] }

// Find implements rating.Catalog. If the provider is unknown or does not list the model, the prefix of the model names the
// provider, or else its maker does.
func (t *Table) Find(provider, model string) (rating.Listing, bool) {
	if model == UnknownRoute {
		return rating.Listing{Name: model, Prices: []rating.Price{unknownRoutePrice}}, true
	}
	x := t.index()
	name, key := model, x.keyOf(model)
	if own := x.keyAt(modelname.Provider(provider), model); own != "" && own != key {
		name, key = own, own
	}
	// The AI SDK calls Vercel's gateway just "gateway". Other upstreams have that name, too, so it is only the last resort.
	if key == "" && provider == "gateway" {
		key = x.keyAt("vercel_ai_gateway", model)
		name = key
	}
	if key == "" {
		return rating.Listing{}, false
	}
	prices, err := x.parse(key)
	for i := range prices {
		if p := &prices[i]; p.Model == "" && p.MaxOutputTokens == 0 && p.OutputPerMillion > 0 {
			p.MaxOutputTokens = t.outputs()[identityOf(key).name]
		}
	}
	return rating.Listing{Name: name, Prices: prices}, err == nil
}

// makers are the providers whose price applies to a bare model name, in this order. The names of Bedrock's models occur nowhere
// else, and Vertex AI adds only the names with "@".
var makers = []string{
	"openai", "anthropic", "gemini", "xai", "mistral", "deepseek", "moonshot", "cohere", "zai", "minimax", "perplexity", "voyage",
	"bedrock", "vertex_ai", "dashscope",
}

// keyOf returns the key of a model whose provider is unknown, or "".
func (x *index) keyOf(model string) string {
	if prefix, rest, found := strings.Cut(model, "/"); found {
		provider := modelname.Provider(prefix)
		key := x.keyAt(provider, rest)
		if key == "" && provider == "anthropic" { // Vercel's gateway writes claude-sonnet-4.6 for claude-sonnet-4-6.
			key = x.keyAt(provider, strings.ReplaceAll(rest, ".", "-"))
		}
		if key != "" {
			return key
		}
	}
	for _, maker := range makers {
		if key := x.keyAt(maker, model); key != "" {
			return key
		}
	}
	return ""
}

// keyAt returns the key of a provider's model, or "".
func (x *index) keyAt(provider, model string) string {
	if provider == "gemini" {
		model = strings.TrimPrefix(model, "models/")
	}
	if key := provider + "/" + model; x.lines[key] != "" {
		return key
	}
	return ""
}

// Names yields the names of all listings. Unlike All, it parses no price.
func (t *Table) Names() iter.Seq[string] { return slices.Values(t.index().keys) }

// All yields the listings in the order of their names, which all have the form PROVIDER/MODEL.
func (t *Table) All() iter.Seq[rating.Listing] {
	return func(yield func(rating.Listing) bool) {
		x := t.index()
		for _, key := range x.keys {
			if prices, err := x.parse(key); err == nil && !yield(rating.Listing{Name: key, Prices: prices}) {
				return
			}
		}
	}
}

// Check returns an error for the first line that cannot be read.
func (t *Table) Check() error {
	x := t.index()
	for _, key := range x.keys {
		if _, err := x.parse(key); err != nil {
			return err
		}
	}
	return nil
}

func (x *index) parse(key string) (prices []rating.Price, err error) {
	fields := strings.Split(x.lines[key], "\t")
	if len(fields) < 4 || x.sources[fields[0]] == "" || x.date == 0 || !strings.HasPrefix(fields[len(fields)-1], "=") {
		return nil, fmt.Errorf("%s: the line lacks its source, its limits or its price, or the table lacks its date", key)
	}
	var limits [2]uint64
	for i := range limits {
		if limits[i], err = strconv.ParseUint(fields[1+i], 10, 64); err != nil {
			return nil, fmt.Errorf("%s: %w", key, err)
		}
	}
	from := x.date
	for _, field := range fields[3:] {
		if date, found := strings.CutPrefix(field, "from "); found {
			if from, err = parseDate(date); err != nil {
				return nil, fmt.Errorf("%s: %w", key, err)
			}
			continue
		}
		p, err := parsePrice(field)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", key, err)
		}
		p.Source, p.EffectiveFrom = x.sources[fields[0]], from
		if p.Model == "" {
			p.ContextWindow, p.MaxOutputTokens = limits[0], limits[1]
		}
		named := p
		named.Model = key + p.Model
		if err := named.Validate(); err != nil {
			return nil, fmt.Errorf("%s: %w", named.Model, err)
		}
		prices = append(prices, p)
	}
	return prices, nil
}

func parsePrice(field string) (rating.Price, error) {
	suffix, list, _ := strings.Cut(field, "=")
	var amounts [5]*rating.Nano
	texts := strings.SplitN(list, ",", len(amounts))
	for i, text := range texts {
		if text == "" {
			continue
		}
		n, err := rating.ParseMoney(text)
		if err != nil {
			return rating.Price{}, err
		}
		amounts[i] = &n
	}
	orZero := func(n *rating.Nano) rating.Nano {
		if n == nil {
			return 0
		}
		return *n
	}
	return rating.Price{
		Model: suffix, Currency: Currency, InputPerMillion: orZero(amounts[0]), OutputPerMillion: orZero(amounts[1]),
		CachedInputPerMillion: amounts[2], ReasoningPerMillion: amounts[3], PerRequest: orZero(amounts[4]),
	}, nil
}

func parseDate(s string) (rating.UnixMS, error) {
	day, err := time.Parse(time.DateOnly, s)
	if err != nil {
		return 0, err
	}
	return rating.UnixMS(day.UnixMilli()), nil
}
