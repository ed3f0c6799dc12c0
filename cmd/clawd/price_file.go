package main

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"math/big"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/document"
	"github.com/openclaw/clawd/internal/tabular"
	"github.com/openclaw/clawd/rating"
)

// maxPriceFile is large enough for a hundred thousand prices.
const maxPriceFile = 64 << 20

// priceFile is the prices of a file, and what the user has to know about them.
type priceFile struct {
	prices []filedPrice
	notes  []string
}

// filedPrice is a price and its position in the file.
type filedPrice struct {
	client.Price
	place string
}

// readPrices reads a YAML or JSON file with the fields of the API, the price list of LiteLLM, or a
// table.
func (c *cli) readPrices(path string) (*priceFile, error) {
	if path == "" {
		return nil, errors.New("price apply needs -f FILE (or -f - for standard input)")
	}
	content, path, err := c.readInput(path, maxPriceFile)
	if err != nil {
		return nil, err
	}
	if isTable(path, content) {
		return tabledPrices(path, content)
	}
	f, err := document.Parse(path, content)
	if err != nil {
		return nil, err
	}
	if len(f.Documents) == 1 && isLiteLLM(&f.Documents[0]) {
		return liteLLMPrices(f)
	}
	out := &priceFile{}
	for _, item := range f.Elements("prices") {
		p := client.Price{Currency: "USD"}
		if item.Kind != document.Map {
			return nil, f.Errorf(item, "", "want a price such as {model: gpt-4o, input_per_million: 2.50, output_per_million: 10}")
		}
		if err := f.Decode(item, &p); err != nil {
			return nil, err
		}
		if !slices.ContainsFunc(priceMembers, func(name string) bool { return item.Member(name) != nil }) {
			return nil, f.Errorf(item, "", "%q has no amount, such as input_per_million", p.Model)
		}
		if err := p.Validate(); err != nil {
			return nil, priceError(f, item, err)
		}
		if p.Included() { // from price list; it would become a price of the operator, which no later table replaces
			out.notes = []string{"prices with a source are included in clawd and are left out"}
			continue
		}
		out.prices = append(out.prices, filedPrice{p, fmt.Sprintf("%s:%d", path, item.Line)})
	}
	if len(out.prices) == 0 {
		return nil, fmt.Errorf("%s has no price", path)
	}
	return out, nil
}

// priceMembers are the members of a price that contain amounts.
var priceMembers = []string{"input_per_million", "output_per_million", "cached_input_per_million", "reasoning_per_million", "per_request", "tiers"}

func priceError(f *document.File, item *document.Value, err error) error {
	var field *rating.FieldError
	if errors.As(err, &field) {
		return f.Errorf(item, field.Field, "%s", field.Reason)
	}
	return f.Errorf(item, "", "%v", err)
}

// isTable distinguishes a table from YAML and JSON, whose first line has a colon, a dash or a
// bracket.
func isTable(path string, content []byte) bool {
	if ext := strings.ToLower(filepath.Ext(strings.TrimSuffix(path, ".gz"))); ext == ".csv" || ext == ".tsv" {
		return true
	}
	head := content[:min(len(content), 4<<10)]
	if bytes.HasPrefix(head, []byte("\xff\xfe")) || bytes.HasPrefix(head, []byte("\xfe\xff")) {
		head = bytes.ReplaceAll(head[2:], []byte{0}, nil)
	}
	head = bytes.TrimLeft(head, "\ufeff \t\r\n")
	line, _, _ := bytes.Cut(head, []byte("\n"))
	return len(line) > 0 && !bytes.ContainsAny(line, ":{}[]") && line[0] != '-' && line[0] != '#' && bytes.ContainsAny(line, ",;\t|")
}

// amountKey is a name for an amount in another price list.
type amountKey struct {
	name   string
	factor int64 // from the price there to the one of clawd, which is for a million tokens or a request
	set    func(*client.Price, client.Money)
}

// The amounts of a price.
var (
	setInput     = func(p *client.Price, m client.Money) { p.InputPerMillion = m }
	setOutput    = func(p *client.Price, m client.Money) { p.OutputPerMillion = m }
	setCached    = func(p *client.Price, m client.Money) { p.CachedInputPerMillion = &m }
	setReasoning = func(p *client.Price, m client.Money) { p.ReasoningPerMillion = &m }
	setRequest   = func(p *client.Price, m client.Money) { p.PerRequest = m }
	// A unit has one price, whether it is input or output.
	setUnit         = func(p *client.Price, m client.Money) { p.PerRequest = max(p.PerRequest, m) }
	setMillionUnits = func(p *client.Price, m client.Money) { p.InputPerMillion = max(p.InputPerMillion, m) }
)

// liteLLMKeys are the members of LiteLLM's price list that clawd has an amount for. They can be
// followed by a context and a service tier, as in input_cost_per_token_above_200k_tokens_priority.
var liteLLMKeys = []struct {
	amountKey
	class string // suffix of the model for a part of the usage
}{
	{amountKey{"input_cost_per_token", 1_000_000, setInput}, ""},
	{amountKey{"output_cost_per_token", 1_000_000, setOutput}, ""},
	{amountKey{"cache_read_input_token_cost", 1_000_000, setCached}, ""},
	{amountKey{"output_cost_per_reasoning_token", 1_000_000, setReasoning}, ""},
	{amountKey{"input_cost_per_request", 1, setRequest}, ""},
	{amountKey{"input_cost_per_query", 1, setRequest}, ""},
	{amountKey{"cache_creation_input_token_cost", 1_000_000, setInput}, rating.CacheWrite},
	{amountKey{"input_cost_per_audio_token", 1_000_000, setInput}, rating.Audio},
	{amountKey{"output_cost_per_audio_token", 1_000_000, setOutput}, rating.Audio},
	{amountKey{"input_cost_per_image", 1, setUnit}, rating.Image},
	{amountKey{"output_cost_per_image", 1, setUnit}, rating.Image},
	{amountKey{"input_cost_per_second", 1, setUnit}, rating.Second},
	{amountKey{"output_cost_per_second", 1, setUnit}, rating.Second},
	{amountKey{"input_cost_per_character", 1_000_000, setMillionUnits}, rating.Character},
	{amountKey{"output_cost_per_character", 1_000_000, setMillionUnits}, rating.Character},
}

// liteLLMVariant is the context and the service tier behind a key.
var liteLLMVariant = regexp.MustCompile(`^(?:_above_([0-9]{1,6})k_tokens)?(?:_(batches|priority|flex))?$`)

// liteLLMAmount finds the amount that a member is, and the suffixes of the model that it is for.
func liteLLMAmount(name string) (k amountKey, call, class string, ok bool) {
	for _, k := range liteLLMKeys {
		rest, begins := strings.CutPrefix(name, k.name)
		if m := liteLLMVariant.FindStringSubmatch(rest); begins && m != nil {
			if m[2] != "" {
				call = "#" + strings.TrimSuffix(m[2], "es") // batches, priority, flex
			}
			if m[1] != "" {
				call += rating.AboveSuffix + m[1] + "000"
			}
			return k.amountKey, call, k.class, true
		}
	}
	return k, "", "", false
}

// isLiteLLM recognises model_prices_and_context_window.json: models with their properties.
func isLiteLLM(v *document.Value) bool {
	for _, model := range v.Members {
		if model.Kind != document.Map {
			return false
		}
		for name := range model.Members {
			if strings.Contains(name, "_cost") || name == "litellm_provider" {
				return true
			}
		}
	}
	return false
}

func liteLLMPrices(f *document.File) (*priceFile, error) {
	out := &priceFile{}
	without, rounded := 0, 0
	left := make(map[string]int) // members that have no counterpart, by name
	for model, entry := range f.Documents[0].Members {
		if model == "sample_spec" {
			continue
		}
		m := liteLLMModel{name: model, versions: make(map[string]*client.Price)}
		for name, v := range entry.Members {
			if v.Kind != document.Scalar || !strings.Contains(name, "cost") {
				continue
			}
			k, call, class, ok := liteLLMAmount(name)
			if !ok {
				if v.Text != "0" && v.Text != "0.0" {
					left[name]++
				}
				continue
			}
			amount, exact, err := scaledMoney(v.Text, k.factor)
			if err != nil {
				return nil, f.Errorf(v, "", "%s of %q is %q: %v", name, model, v.Text, err)
			}
			if !exact {
				rounded++
			}
			if rating.CountsUnits(class) {
				if amount == 0 {
					continue
				}
				m.version("") // the call itself is free unless the list has a price for it
			}
			m.add(k, call, class, amount)
		}
		if m.versions[""] == nil {
			without++
			continue
		}
		for _, p := range m.prices() {
			if err := p.Validate(); err != nil {
				return nil, f.Errorf(entry, "", "%q: %v", p.Model, err)
			}
			out.prices = append(out.prices, filedPrice{p, fmt.Sprintf("%s:%d", f.Name, entry.Line)})
		}
	}
	out.notes = liteLLMNotes(without, rounded, left)
	return out, nil
}

// liteLLMModel collects the prices of a model by the suffix of its name.
type liteLLMModel struct {
	name     string
	versions map[string]*client.Price
	amounts  []liteLLMEntry
}

type liteLLMEntry struct {
	key         amountKey
	call, class string
	amount      client.Money
}

func (m *liteLLMModel) add(k amountKey, call, class string, amount client.Money) {
	m.amounts = append(m.amounts, liteLLMEntry{k, call, class, amount})
	m.version(call + class)
}

// version makes sure that there is a price for a suffix.
func (m *liteLLMModel) version(suffix string) {
	if m.versions[suffix] == nil {
		m.versions[suffix] = &client.Price{Model: m.name + suffix, Currency: "USD"}
	}
}

// prices returns the price of the model, and then those for parts of its usage. A price for some
// calls replaces the general one completely, so it contains the general amounts that it does not
// change.
func (m *liteLLMModel) prices() (all []client.Price) {
	suffixes := slices.Sorted(maps.Keys(m.versions))
	for _, suffix := range suffixes {
		p := m.versions[suffix]
		inherits := !strings.HasSuffix(suffix, rating.CacheWrite) && !rating.CountsUnits(suffix)
		for _, e := range m.amounts { // from the general to the special
			if e.call == "" && e.class == "" && inherits {
				e.key.set(p, e.amount)
			}
		}
		for _, e := range m.amounts {
			if own := e.call + e.class; own != "" && own != suffix && strings.HasPrefix(suffix, own) && e.class == "" && inherits {
				e.key.set(p, e.amount)
			}
		}
		for _, e := range m.amounts {
			if e.call+e.class == suffix {
				e.key.set(p, e.amount)
			}
		}
		all = append(all, *p)
	}
	return all
}

func liteLLMNotes(without, rounded int, left map[string]int) (notes []string) {
	if without > 0 {
		notes = append(notes, fmt.Sprintf("%d models have no price per token, request or unit and are left out", without))
	}
	if rounded > 0 {
		notes = append(notes, fmt.Sprintf("%d prices are rounded to nine decimal places per million tokens or per unit", rounded))
	}
	names := slices.Collect(maps.Keys(left))
	slices.SortFunc(names, func(a, b string) int {
		if left[a] != left[b] {
			return left[b] - left[a]
		}
		return strings.Compare(a, b)
	})
	const most = 5
	for _, name := range names[:min(len(names), most)] {
		notes = append(notes, fmt.Sprintf("%s of %d models is not imported", name, left[name]))
	}
	if more := len(names) - most; more > 0 {
		notes = append(notes, fmt.Sprintf("%d other kinds of prices are not imported", more))
	}
	return notes
}

// scaledMoney multiplies a decimal number, and rounds it to the precision of money.
func scaledMoney(text string, factor int64) (m client.Money, exact bool, err error) {
	x, err := strconv.ParseFloat(text, 64)
	switch {
	case err != nil || x < 0 || len(text) > 40 || x != 0 && x < 1e-30:
		return 0, false, errors.New("want an amount of money")
	case x*float64(factor) > float64(rating.MaxPrice)/float64(rating.Unit):
		return 0, false, fmt.Errorf("a price is at most %v per million tokens", rating.MaxPrice)
	}
	r, ok := new(big.Rat).SetString(text)
	if !ok {
		return 0, false, errors.New("want a decimal number")
	}
	r.Mul(r, new(big.Rat).SetInt64(factor*int64(rating.Unit)))
	m, err = rating.ParseMoney(r.Quo(r, new(big.Rat).SetInt64(int64(rating.Unit))).FloatString(9))
	back, _ := new(big.Rat).SetString(m.String())
	return m, err == nil && back.Cmp(r) == 0, err
}

// priceColumn is a column of a table that contains amounts.
type priceColumn struct {
	index    int
	factor   int64
	set      func(*client.Price, client.Money)
	required bool // an empty field would make a model free
}

// tabledPrices reads a table with a row per model.
func tabledPrices(path string, content []byte) (*priceFile, error) {
	t, err := tabular.New(bytes.NewReader(content), tabular.Options{Kind: tabular.CSV})
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	model := t.Find("model", "modelname", "modelid", "name", "id")
	if model < 0 {
		return nil, fmt.Errorf("%s has no column model: the columns are %s", path, strings.Join(t.Columns, ", "))
	}
	currency, from := t.Find("currency"), t.Find("effectivefrom", "validfrom", "from")
	columns, notes, err := priceColumns(t)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	var numbers tabular.Numbers
	for _, c := range columns {
		for _, v := range t.Values(c.index) {
			numbers.Learn([]string{withoutCurrency(v)})
		}
	}
	var instants tabular.Instants
	if from >= 0 && len(t.Values(from)) > 0 {
		if err := instants.Learn("", t.Values(from)); err != nil {
			return nil, fmt.Errorf("%s: column %s: %w", path, t.Columns[from], err)
		}
	}
	out := &priceFile{notes: notes}
	for {
		row, err := t.Next()
		if isEOF(err) {
			return out, nil
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		place := fmt.Sprintf("%s:%d", path, row.Line)
		p := client.Price{Model: strings.Clone(tabular.Clean(row.Fields[model])), Currency: "USD"}
		if currency >= 0 && row.Fields[currency] != "" {
			p.Currency = strings.ToUpper(tabular.Clean(row.Fields[currency]))
		}
		if from >= 0 && row.Fields[from] != "" {
			ns, err := instants.Parse(row.Fields[from])
			if err != nil {
				return nil, fmt.Errorf("%s: %s is %q: %w", place, t.Columns[from], row.Fields[from], err)
			}
			p.EffectiveFrom = rating.UnixMS(ns / 1_000_000)
		}
		switch {
		case !utf8.ValidString(p.Model):
			return nil, fmt.Errorf("%s: model is %q, which is not UTF-8: save the file as UTF-8", place, p.Model)
		case strings.EqualFold(p.Model, "total"), strings.EqualFold(p.Model, "sum"):
			return nil, fmt.Errorf("%s: %q is not a model: remove the row", place, p.Model)
		}
		amounts := 0
		for _, c := range columns {
			text := tabular.Clean(row.Fields[c.index])
			if text == "" && c.required {
				return nil, fmt.Errorf("%s: %s of %q is empty: write 0 if it is free", place, t.Columns[c.index], p.Model)
			}
			if text == "" || text == "-" {
				continue
			}
			decimal, err := numbers.Decimal(withoutCurrency(text))
			var m client.Money
			if err == nil {
				m, _, err = scaledMoney(decimal, c.factor)
			}
			if err != nil {
				return nil, fmt.Errorf("%s: %s is %q: %w", place, t.Columns[c.index], text, err)
			}
			c.set(&p, m)
			amounts++
		}
		if amounts == 0 {
			return nil, fmt.Errorf("%s: %q has no amount", place, p.Model)
		}
		if err := p.Validate(); err != nil {
			return nil, fmt.Errorf("%s: %w", place, err)
		}
		out.prices = append(out.prices, filedPrice{p, place})
	}
}

// withoutCurrency removes the sign of a currency.
func withoutCurrency(s string) string { return strings.Trim(tabular.Clean(s), "$€£ \u00a0") }

// priceColumns finds the columns with prices. Their names have to say how many tokens a price is for.
func priceColumns(t *tabular.Reader) (columns []priceColumn, notes []string, err error) {
	for i, name := range t.Columns {
		key := tabular.Key(name)
		has := func(parts ...string) bool {
			return slices.ContainsFunc(parts, func(p string) bool { return strings.Contains(key, p) })
		}
		c := priceColumn{index: i}
		switch {
		case has("perrequest", "percall", "requestprice", "requestcost"):
			c.factor, c.set = 1, setRequest
		case has("cachewrite", "cachecreation", "audio", "image", "batch", "priority"):
			if has("price", "cost", "per") {
				notes = append(notes, fmt.Sprintf("the column %q is not imported", name))
			}
			continue
		case has("cached", "cacheread", "cachehit"):
			c.set = setCached
		case has("reasoning"):
			c.set = setReasoning
		case has("output", "completion"):
			c.set, c.required = setOutput, true
		case has("input", "prompt"):
			c.set, c.required = setInput, true
		default:
			continue
		}
		switch {
		case c.factor != 0:
		case has("million", "1m", "mtok"):
			c.factor = 1
		case has("thousand", "1k", "1000", "ktok"):
			c.factor = 1000
		case has("pertoken", "tokencost", "tokenprice"):
			c.factor = 1_000_000
		case has("maxinput", "maxoutput", "limit"):
			continue
		default:
			return nil, nil, fmt.Errorf("the column %q does not say whether its prices are for one token, a thousand or a million: name it such as input_per_million", name)
		}
		columns = append(columns, c)
	}
	if len(columns) == 0 {
		return nil, nil, fmt.Errorf("no column has prices, such as input_per_million: the columns are %s", strings.Join(t.Columns, ", "))
	}
	return columns, notes, nil
}
