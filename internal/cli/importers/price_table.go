package importers

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/cli/tabular"
	"github.com/openclaw/clawd/internal/format/textfile"
	"github.com/openclaw/clawd/rating"
)

// A word of a header states one aspect of its prices.
const (
	aspectMeter    = iota // input, output, request
	aspectPart            // of the meter: cached, write, reasoning, audio, …
	aspectLife            // of a cache
	aspectTier            // batch, priority, flex
	aspectLength          // a threshold of input tokens
	aspectScale           // how many tokens a price is for
	aspectCurrency        // an ISO code, or "$" for any dollar
	aspectCents
	aspectNone // a word without a meaning of its own
)

// priceWords are all words that the name of a column with prices may have. The first match wins.
var priceWords = func() (words []priceWord) {
	add := func(aspect int, value, pattern string) {
		words = append(words, priceWord{aspect, value, regexp.MustCompile(`^(?:` + strings.ReplaceAll(pattern, " ", " ?") + `)`)})
	}
	add(aspectLength, "", `(?:above|over|>) (\d+k?)`)
	add(aspectNone, "", `(?:up to|<=|≤) \d+k?`)
	add(aspectScale, "1000000", `(?:(?:per|/) )?(?:(?:1 )?million|1 000 000|1 m(?:tok(?:ens?)?)?|mtok(?:ens?)?)|(?:per|/) m\b`)
	add(aspectScale, "1000", `(?:(?:per|/) )?(?:(?:1 )?thousand|1 000|1 k(?:tok(?:ens?)?)?|ktok(?:ens?)?)|(?:per|/) k\b`)
	add(aspectScale, "1", `(?:per|/) token`)
	add(aspectMeter, "input", `un cached|non? cached?|cache miss(?:es)?|input|prompt`)
	add(aspectMeter, "output", `output|completion`)
	add(aspectMeter, "request", `requests?|calls?`)
	add(aspectPart, "write", `cache (?:writes?|creation)`)
	add(aspectPart, "cached", `cache (?:reads?|hits?)|cached`)
	add(aspectPart, "reasoning", `reasoning|thinking`)
	add(aspectPart, "audio", `audio`)
	add(aspectLife, "5m", `5 m(?:in(?:utes?)?)?`)
	add(aspectLife, "1h", `1 h(?:our|r)?`)
	add(aspectTier, "batch", `batch(?:es)?`)
	add(aspectTier, "", `(priority|flex)`)
	add(aspectCents, "cents", `cents?|¢`)
	add(aspectCurrency, "USD", `us (?:\$|dollars?)|usd`)
	add(aspectCurrency, "$", `\$|dollars?`)
	add(aspectCurrency, "EUR", `€|euros?`)
	add(aspectCurrency, "GBP", `£`)
	add(aspectCurrency, "", `(eur|gbp|chf|jpy|cny|inr|cad|aud|nzd|sgd|hkd|krw|brl|sek|nok|dkk|pln)`)
	add(aspectNone, "", `tokens?|prices?|costs?|rate|text|base|standard|per|for|in|/`)
	return words
}()

type priceWord struct {
	aspect  int
	value   string // "" is the text of the first group
	pattern *regexp.Regexp
}

// wording is what a name says, by aspect.
type wording [aspectNone + 1]string

var wordSeparators = regexp.MustCompile(`[\s\p{Zs}_\-.,:'()\[\]]+`)

// readWording understands every word of a name, or returns an error.
func readWording(name string) (w wording, err error) {
	rest := wordSeparators.ReplaceAllString(strings.ToLower(name), " ")
	for rest = strings.TrimSpace(rest); rest != ""; rest = strings.TrimSpace(rest) {
		i := slices.IndexFunc(priceWords, func(word priceWord) bool { return word.pattern.MatchString(rest) })
		if i < 0 {
			word, _, _ := strings.Cut(rest, " ")
			return w, fmt.Errorf("%q is not understood", word)
		}
		word := &priceWords[i]
		match := word.pattern.FindStringSubmatch(rest)
		value := cmp.Or(word.value, match[len(match)-1])
		if have := w[word.aspect]; have != "" && have != value && word.aspect != aspectNone {
			if merged, ok := sameCurrency(have, value); word.aspect == aspectCurrency && ok {
				value = merged
			} else {
				return w, fmt.Errorf("it says both %s and %s", have, value)
			}
		}
		w[word.aspect], rest = value, rest[len(match[0]):]
	}
	w[aspectCurrency] = strings.ToUpper(w[aspectCurrency])
	return w, nil
}

// sameCurrency returns the more exact of two names of one currency. "" is any currency.
func sameCurrency(a, b string) (currency string, ok bool) {
	a, b = strings.ToUpper(min(a, b)), strings.ToUpper(max(a, b)) // "" and "$" come before letters
	return b, a == "" || a == b || a == "$" && strings.HasSuffix(b, "D")
}

// priceColumn is a column of a table that contains amounts.
type priceColumn struct {
	index       int
	words       wording
	amount      string // of a price: input, output, cached, reasoning or request
	call, class string // suffixes of the model
}

var (
	// priceLike matches the keys of columns that are about prices, and limitLike those that are not, despite a word like "input".
	priceLike = regexp.MustCompile(`input|prompt|output|completion|cache|reasoning|thinking|per.*(request|call)|request(price|cost|fee)`)
	limitLike = regexp.MustCompile(`^max|limit|perminute|perday|modalit|^supports|^reasoning$|^thinking$`)
	// unsupported matches prices for which clawd needs more than a table says.
	unsupported = regexp.MustCompile(`image|video|storage|training|finetun`)
	// tokenPrice matches names such as input_token_cost, whose prices are for one token unless they state a number.
	tokenPrice = regexp.MustCompile(`token(cost|price)`)
)

// newPriceColumn reads the name of a column that is about prices.
func newPriceColumn(index int, name string) (c priceColumn, err error) {
	w, err := readWording(name)
	if err != nil {
		return c, fmt.Errorf("the column %q cannot be read: %w; name it such as input_per_million, or remove it", name, err)
	}
	c = priceColumn{index: index, amount: w[aspectMeter]}
	switch part := w[aspectPart]; {
	case part == "":
	case part == "audio" && c.amount != "request":
		c.class = rating.Audio
	case part == "write" && cmp.Or(c.amount, "input") == "input":
		c.amount, c.class = "input", rating.CacheWrite
		if w[aspectLife] == "1h" {
			c.class = rating.CacheWriteHour
		}
	case part == "cached" && cmp.Or(c.amount, "input") == "input", part == "reasoning" && cmp.Or(c.amount, "output") == "output":
		c.amount = part
	default:
		c.amount = ""
	}
	if c.amount == "" || w[aspectLife] != "" && w[aspectPart] != "write" {
		return c, fmt.Errorf("the column %q does not name one kind of usage: name it such as input_per_million, or remove it", name)
	}
	if w[aspectScale] == "" && (c.amount == "request" || tokenPrice.MatchString(tabular.Key(name))) {
		w[aspectScale] = "1"
	}
	if w[aspectScale] == "" {
		return c, fmt.Errorf("the column %q does not say whether its prices are for one token, a thousand or a million: "+
			"name it such as input_per_million", name)
	}
	if w[aspectTier] != "" {
		c.call = "#" + w[aspectTier]
	}
	if w[aspectLength] != "" {
		c.call += rating.AboveSuffix + strings.Replace(w[aspectLength], "k", "000", 1)
	}
	c.words = w
	return c, nil
}

// String says how the column is read.
func (c *priceColumn) String() string {
	what := c.amount + " tokens"
	if c.amount == "request" {
		what = "requests"
	}
	s := fmt.Sprintf("%s per %s %s", cmp.Or(c.words[aspectCents], "price"), c.words[aspectScale], what)
	if suffix := c.call + c.class; suffix != "" {
		s += " of MODEL" + suffix
	}
	return s
}

// required reports whether an empty field would make a model free.
func (c *priceColumn) required() bool {
	return c.call+c.class == "" && (c.amount == "input" || c.amount == "output")
}

// priceTableFile reads a table with a row per model.
type priceTableFile struct {
	table                       *tabular.Reader
	model, currency, from, unit int
	columns                     []priceColumn
	numbers                     tabular.Numbers
	instants                    tabular.Instants
	rounded                     int
}

func tabledPrices(path string, content []byte) (*PriceFile, error) {
	t, err := tabular.New(bytes.NewReader(content), tabular.Options{Kind: tabular.CSV})
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	f := &priceTableFile{table: t, model: t.Find("model", "modelname", "modelid", "name", "id")}
	if f.model < 0 {
		return nil, fmt.Errorf("%s has no column model: the columns are %s", path, t.Names())
	}
	out := &PriceFile{}
	if out.Notes, err = f.readHeader(); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	for {
		row, err := t.Next()
		if errors.Is(err, io.EOF) {
			out.Notes = append(out.Notes, roundingNotes(f.rounded)...)
			return out, nil
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		place := fmt.Sprintf("%s:%d", path, row.Line)
		prices, err := f.readRow(&row)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", place, err)
		}
		for _, p := range prices {
			out.Prices = append(out.Prices, FiledPrice{p, place})
		}
	}
}

// readHeader finds the columns, and returns notes that say how each is read.
func (f *priceTableFile) readHeader() (notes []string, err error) {
	t := f.table
	f.currency, f.unit = t.Find("currency"), t.Find("unit", "per", "priceunit")
	f.from = t.Find("effectivefrom", "validfrom", "from", "effectivedate")
	if models := slices.Sorted(slices.Values(t.Values(f.model))); f.from < 0 && len(models) > len(slices.Compact(models)) {
		f.from = t.Find("date", "startdate", "since") // with one row per model, it may be the date of the list or of the release
	}
	var unused []string
	for i, name := range t.Columns {
		if slices.Contains([]int{f.model, f.currency, f.from, f.unit}, i) {
			continue
		}
		if key := tabular.Key(name); !priceLike.MatchString(key) || limitLike.MatchString(key) || unsupported.MatchString(key) {
			unused = append(unused, strconv.Quote(name))
			continue
		}
		c, err := newPriceColumn(i, name)
		if err != nil {
			return nil, err
		}
		for _, other := range f.columns {
			if other.amount == c.amount && other.call == c.call && other.class == c.class {
				return nil, fmt.Errorf("the columns %q and %q state the same price: remove one", t.Columns[other.index], name)
			}
		}
		f.columns, notes = append(f.columns, c), append(notes, fmt.Sprintf("column %q: %s", name, &c))
		for _, v := range t.Values(i) {
			number, _ := splitAmount(v)
			f.numbers.Learn([]string{number})
		}
	}
	if len(f.columns) == 0 {
		return nil, fmt.Errorf("no column has prices, such as input_per_million: the columns are %s", t.Names())
	}
	if f.from >= 0 && len(t.Values(f.from)) > 0 {
		if err := f.instants.Learn("", t.Values(f.from)); err != nil {
			return nil, fmt.Errorf("column %s: %w", t.Columns[f.from], err)
		}
		notes = append(notes, fmt.Sprintf("column %q: time from which the price applies", t.Columns[f.from]))
	}
	if len(unused) > 0 {
		notes = append(notes, "columns that are not imported: "+strings.Join(unused, ", "))
	}
	return notes, nil
}

func (f *priceTableFile) readRow(row *tabular.Row) ([]client.Price, error) {
	field := func(i int) string {
		if i < 0 {
			return ""
		}
		return tabular.Clean(row.Fields[i])
	}
	m := modelPrices{name: strings.Clone(field(f.model))}
	switch {
	case !utf8.ValidString(m.name):
		return nil, fmt.Errorf("model is %q, which is not UTF-8: save the file as UTF-8", m.name)
	case strings.EqualFold(m.name, "total"), strings.EqualFold(m.name, "sum"):
		return nil, fmt.Errorf("%q is not a model: remove the row", m.name)
	}
	var from rating.UnixMS
	if text := field(f.from); text != "" {
		ns, err := f.instants.Parse(text)
		if err != nil {
			return nil, fmt.Errorf("%s is %q: %w", f.table.Columns[f.from], text, err)
		}
		from = rating.UnixMS(ns / 1_000_000)
	}
	currency := strings.ToUpper(field(f.currency))
	if w, err := readWording(currency); err == nil && w[aspectCurrency] != "" && w[aspectCents] == "" {
		currency = w[aspectCurrency]
	}
	for i := range f.columns {
		c := &f.columns[i]
		name, text := textfile.Printable(f.table.Columns[c.index]), field(c.index)
		if text == "" || text == "-" {
			if c.required() && text == "" {
				return nil, fmt.Errorf("%s of %q is empty: write 0 if it is free", name, m.name)
			}
			continue
		}
		amount, err := f.readAmount(c, text, field(f.unit), &currency)
		if err != nil {
			return nil, fmt.Errorf("%s is %q: %w", name, text, err)
		}
		m.add(amountSetters[c.amount], c.call, c.class, amount)
	}
	if len(m.amounts) == 0 {
		return nil, fmt.Errorf("%q has no amount", m.name)
	}
	if currency == "" || currency == "$" {
		currency = "USD"
	}
	prices := m.prices()
	for i := range prices {
		prices[i].Currency, prices[i].EffectiveFrom = currency, from
		if err := prices[i].Validate(); err != nil {
			return nil, err
		}
	}
	return prices, nil
}

var amountSetters = map[string]func(*client.Price, client.Money){
	"input": setInput, "output": setOutput, "cached": setCached, "reasoning": setReasoning, "request": setRequest,
}

// readAmount reads a field such as "$2.50 / MTok". What the field, the column of units and the header say must agree. It narrows
// the currency of the row.
func (f *priceTableFile) readAmount(c *priceColumn, text, unit string, currency *string) (client.Money, error) {
	number, words := splitAmount(text)
	decimal, err := f.numbers.Decimal(number)
	if err != nil {
		return 0, err
	}
	if c.amount == "request" {
		unit = "" // it is about tokens
	}
	w, err := readWording(words + " " + unit)
	if err != nil {
		return 0, err
	}
	for aspect := range aspectCurrency {
		if w[aspect] != "" && w[aspect] != c.words[aspect] {
			return 0, fmt.Errorf("the unit %q contradicts the column (%s): correct one of them", strings.TrimSpace(words+" "+unit), c)
		}
	}
	for _, stated := range []string{c.words[aspectCurrency], w[aspectCurrency]} {
		merged, ok := sameCurrency(*currency, stated)
		if !ok {
			return 0, fmt.Errorf("the row has prices in %s and in %s", *currency, stated)
		}
		*currency = merged
	}
	if c.words[aspectCents] != "" && w[aspectCurrency] != "" {
		return 0, errors.New("the header says cents: write only the number")
	}
	factor := int64(1_000_000)
	if c.amount == "request" {
		factor = 1
	}
	divisor := map[string]int64{"1": 1, "1000": 1000, "1000000": 1_000_000}[c.words[aspectScale]]
	if c.words[aspectCents] != "" || w[aspectCents] != "" {
		divisor *= 100
	}
	amount, exact, err := scaledMoney(decimal, factor, divisor)
	if !exact {
		f.rounded++
	}
	return amount, err
}

var amountNumber = regexp.MustCompile(`[-−+]?[.,]?\d(?:[\d.,'\p{Zs}]*\d)?(?:[eE][-+]?\d+)?`)

// splitAmount separates the first number of a field from the words around it. A field without a number is returned as the number.
func splitAmount(text string) (number, words string) {
	at := amountNumber.FindStringIndex(text)
	if at == nil || strings.ContainsAny(text[:at[0]], "-(") { // -$1 and ($1) are negative
		return text, ""
	}
	return text[at[0]:at[1]], text[:at[0]] + " " + text[at[1]:]
}
