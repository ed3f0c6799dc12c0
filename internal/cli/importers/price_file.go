package importers

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"math/big"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/cli/hint"
	"github.com/openclaw/clawd/internal/format/document"
	"github.com/openclaw/clawd/internal/format/textfile"
	"github.com/openclaw/clawd/rating"
)

// PriceFile is the prices of a file, and what the user has to know about them.
type PriceFile struct {
	Prices []FiledPrice
	Notes  []string
	// OmittedFields are the price fields of a list of LiteLLM that have no counterpart. Notes names them, too.
	OmittedFields []string
}

// FiledPrice is a price and its position in the file.
type FiledPrice struct {
	client.Price
	Place string
}

// ReadPrices reads a YAML or JSON file with the fields of the API, the price list of LiteLLM, or a table.
func ReadPrices(path string, content []byte) (*PriceFile, error) {
	read := documentPrices
	if isTable(path, content) {
		read = tabledPrices
	}
	file, err := read(path, content)
	if err != nil {
		return nil, err
	}
	return file, file.CheckRepeats()
}

// CheckRepeats returns an error if a version has two different prices, and drops equal ones.
func (f *PriceFile) CheckRepeats() error {
	seen := make(map[wire.PriceVersion]int, len(f.Prices))
	var kept []FiledPrice
	for _, p := range f.Prices {
		version := wire.PriceVersion{Model: p.Model, EffectiveFrom: p.EffectiveFrom}
		if i, repeated := seen[version]; !repeated {
			seen[version], kept = len(kept), append(kept, p)
		} else if !SameAmounts(kept[i].Price, p.Price) {
			return fmt.Errorf("%s: %q has another price in %s: remove one, or give each its effective_from",
				p.Place, p.Model, kept[i].Place)
		}
	}
	f.Prices = kept
	return nil
}

func documentPrices(path string, content []byte) (*PriceFile, error) {
	f, err := document.Parse(path, content)
	if err != nil {
		return nil, err
	}
	if len(f.Documents) == 1 && isLiteLLM(&f.Documents[0]) {
		return liteLLMPrices(f)
	}
	out := &PriceFile{}
	for _, item := range f.Elements("prices") {
		p := client.Price{Currency: "USD"}
		if item.Kind != document.Map {
			return nil, f.Errorf(item, "", "want a price such as {model: gpt-4o, input_per_million: 2.50, output_per_million: 10}")
		}
		if err := f.Decode(item, &p); err != nil {
			if item.Member("model") == nil { // probably the list of another product
				err = hint.With(err, "the formats are the fields of the API in YAML or JSON, LiteLLM's list, and CSV")
			}
			return nil, err
		}
		if !slices.ContainsFunc(priceMembers, func(name string) bool { return item.Member(name) != nil }) {
			return nil, f.Errorf(item, "", "%q has no amount, such as input_per_million", p.Model)
		}
		if err := p.Validate(); err != nil {
			return nil, priceError(f, item, err)
		}
		if p.Included() { // from price list; it would become a price of the operator, which no later table replaces
			out.Notes = []string{"prices with a source are included in clawd and are left out"}
			continue
		}
		out.Prices = append(out.Prices, FiledPrice{p, fmt.Sprintf("%s:%d", path, item.Line)})
	}
	if len(out.Prices) == 0 {
		return nil, fmt.Errorf("%s has no price", path)
	}
	return out, nil
}

// priceMembers are the members of a price that contain amounts.
var priceMembers = []string{
	"input_per_million", "output_per_million", "cached_input_per_million", "reasoning_per_million", "per_request", "tiers",
}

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
	head := bytes.TrimSpace(textfile.ToUTF8(content[:min(len(content), 4<<10)]))
	line, _, _ := bytes.Cut(head, []byte("\n"))
	return len(line) > 0 && !bytes.ContainsAny(line, ":{}[]") && line[0] != '-' && line[0] != '#' && bytes.ContainsAny(line, ",;\t|")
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

// modelPrices collects the prices of a model by the suffix of its name.
type modelPrices struct {
	name     string
	versions map[string]*client.Price
	amounts  []modelAmount
}

type modelAmount struct {
	set         func(*client.Price, client.Money)
	call, class string
	amount      client.Money
}

func (m *modelPrices) add(set func(*client.Price, client.Money), call, class string, amount client.Money) {
	m.amounts = append(m.amounts, modelAmount{set, call, class, amount})
	m.version(call + class)
}

// version makes sure that there is a price for a suffix.
func (m *modelPrices) version(suffix string) {
	if m.versions == nil {
		m.versions = make(map[string]*client.Price)
	}
	if m.versions[suffix] == nil {
		m.versions[suffix] = &client.Price{Model: m.name + suffix, Currency: "USD"}
	}
}

// prices returns the price of the model, and then those for parts of its usage. A price for some
// calls replaces the general one completely, so it contains the general amounts that it does not
// change.
func (m *modelPrices) prices() (all []client.Price) {
	suffixes := slices.Sorted(maps.Keys(m.versions))
	for _, suffix := range suffixes {
		p := m.versions[suffix]
		inherits := !strings.Contains(suffix, rating.CacheWrite) && !rating.CountsUnits(suffix)
		for _, e := range m.amounts { // from the general to the special
			if e.call == "" && e.class == "" && inherits {
				e.set(p, e.amount)
			}
		}
		for _, e := range m.amounts {
			if own := e.call + e.class; own != "" && strings.HasPrefix(suffix, own+"#") && e.class == "" && inherits {
				e.set(p, e.amount)
			}
		}
		for _, e := range m.amounts {
			if e.call+e.class == suffix {
				e.set(p, e.amount)
			}
		}
		all = append(all, *p)
	}
	return all
}

// roundingNotes says how many prices were rounded, if any.
func roundingNotes(rounded int) []string {
	if rounded == 0 {
		return nil
	}
	return []string{fmt.Sprintf("%d prices are rounded to nine decimal places per million tokens or per unit", rounded)}
}

// scaledMoney multiplies a decimal number by factor / divisor, and rounds it to the precision of money.
func scaledMoney(text string, factor, divisor int64) (m client.Money, exact bool, err error) {
	x, err := strconv.ParseFloat(text, 64)
	switch {
	case err != nil || x < 0 || len(text) > 40 || x != 0 && x < 1e-30:
		return 0, false, errors.New("want an amount of money")
	case x*float64(factor)/float64(divisor) > float64(rating.MaxPrice)/float64(rating.Unit):
		return 0, false, fmt.Errorf("a price is at most %v per million tokens", rating.MaxPrice)
	}
	r, ok := new(big.Rat).SetString(text)
	if !ok {
		return 0, false, errors.New("want a decimal number")
	}
	m, err = rating.ParseMoney(r.Mul(r, big.NewRat(factor, divisor)).FloatString(9))
	back, _ := new(big.Rat).SetString(m.String())
	return m, err == nil && back.Cmp(r) == 0, err
}

// SameAmounts reports whether two prices differ at most in their start and their corrections.
func SameAmounts(a, b client.Price) bool {
	a.EffectiveFrom, b.EffectiveFrom = 0, 0
	a.Corrections, b.Corrections = nil, nil
	return reflect.DeepEqual(a, b)
}

// PricesInList reads the list of prices in a file of apply.
func PricesInList(f *document.File) (prices []FiledPrice, err error) {
	for _, item := range f.Elements("prices") {
		p := client.Price{Currency: "USD"}
		if err := f.Decode(item, &p); err != nil {
			return nil, err
		}
		if !slices.ContainsFunc(priceMembers, func(name string) bool { return item.Member(name) != nil }) {
			return nil, f.Errorf(item, "", "%q has no amount, such as input_per_million", p.Model)
		}
		if err := p.Validate(); err != nil {
			return nil, priceError(f, item, err)
		}
		if !p.Included() { // from price list; it must not become a price of the operator
			prices = append(prices, FiledPrice{p, fmt.Sprintf("%s:%d", f.Name, item.Line)})
		}
	}
	return prices, nil
}
