package importers

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/openclaw/clawd/internal/cli/tabular"
	"github.com/openclaw/clawd/rating"
)

// costColumn reads the cost that a provider reported for each row of a usage file.
type costColumn struct {
	index, currencyIndex int
	// ownKey is OpenRouter's column for what the model's provider bills directly, or -1.
	ownKey       int
	currency     string // of all rows, as far as the header or a flag states it
	cents        bool
	unlessPriced bool
	numbers      tabular.Numbers
	unread       []string // columns that look like costs, if none is read
}

var (
	costLike = regexp.MustCompile(`cost|spend`)
	// costWords are the words of a header that say nothing about the unit of a cost.
	costWords = regexp.MustCompile(`(?i)spend|total|amount|billed|response|usage|charge|data|value`)
)

// findCost finds the column of costs. Only those whose meaning is certain are read without being named.
func (u *UsageFile) findCost(given map[string]string) (used []int, err error) {
	t, c := u.table, &u.cost
	*c = costColumn{ownKey: -1, currency: strings.ToUpper(u.defaults.Cost.Currency)}
	u.defaults.Cost = rating.Cost{}
	if c.index, err = u.find("cost", []string{"costamount"}, given["cost"]); err != nil {
		return nil, err
	}
	if c.currencyIndex, err = u.find("currency", []string{"costcurrency", "currency"}, given["currency"]); err != nil {
		return nil, err
	}
	if given["cost"] == "" && t.Find("generationid") >= 0 && t.Find("costtotal") >= 0 { // OpenRouter
		c.index, c.ownKey, c.currency, c.unlessPriced = t.Find("costtotal"), t.Find("byokusageinference"), "USD", true
	}
	if c.index < 0 {
		for _, name := range t.Columns {
			if given["cost"] == "" && costLike.MatchString(tabular.Key(name)) {
				c.unread = append(c.unread, name)
			}
		}
		return nil, nil
	}
	name := t.Columns[c.index]
	w, err := readCostWording(costWords.ReplaceAllString(name, " "))
	if err != nil {
		return nil, fmt.Errorf("the column %q cannot be read: %w; name it such as cost_usd", name, err)
	}
	if err := narrowCurrency(&c.currency, w[aspectCurrency]); err != nil {
		return nil, fmt.Errorf("the column %q: %w", name, err)
	}
	c.cents = w[aspectCents] != ""
	for _, v := range t.Values(c.index) {
		number, _ := splitAmount(v)
		c.numbers.Learn([]string{number})
	}
	return slices.DeleteFunc([]int{c.index, c.currencyIndex, c.ownKey}, func(i int) bool { return i < 0 }), nil
}

// readCostWording is readWording for text that may only name a currency.
func readCostWording(text string) (w wording, err error) {
	if w, err = readWording(text); err == nil && [aspectCurrency]string(w[:]) != [aspectCurrency]string{} {
		err = errors.New("it names a price or a part of the usage, and not the cost of a whole row")
	}
	return w, err
}

// narrowCurrency replaces a currency with a more exact name of the same one.
func narrowCurrency(currency *string, stated string) error {
	merged, ok := sameCurrency(*currency, stated)
	if !ok {
		return fmt.Errorf("the cost is in %s and in %s", *currency, stated)
	}
	*currency = merged
	return nil
}

// read returns the cost of a row. Without one, the prices apply to its usage.
func (c *costColumn) read(row *tabular.Row) (cost rating.Cost, err error) {
	if c.index < 0 || isAbsent(row.Fields[c.index]) {
		return cost, nil
	}
	cost = rating.Cost{Currency: c.currency, UnlessPriced: c.unlessPriced}
	if c.currencyIndex >= 0 {
		if err := narrowCurrency(&cost.Currency, strings.Clone(tabular.Clean(row.Fields[c.currencyIndex]))); err != nil {
			return cost, err
		}
	}
	for _, i := range []int{c.index, c.ownKey} {
		if i < 0 || isAbsent(row.Fields[i]) {
			continue
		}
		amount, err := c.amount(tabular.Clean(row.Fields[i]), &cost.Currency)
		if err != nil {
			return cost, fmt.Errorf("the cost is %.100q: %w", row.Fields[i], err)
		}
		cost.Amount += amount
	}
	switch cost.Currency {
	case "":
		return cost, errors.New("the cost has no currency: pass it with --currency")
	case "$":
		cost.Currency = "USD"
	}
	return cost, cost.Validate()
}

// amount reads a field such as "$0.25", rounds it to 10⁻⁹, and narrows the currency of its row.
func (c *costColumn) amount(text string, currency *string) (rating.Nano, error) {
	number, words := splitAmount(text)
	decimal, err := c.numbers.Decimal(number)
	if err != nil {
		return 0, err
	}
	w, err := readCostWording(words)
	if err == nil {
		err = narrowCurrency(currency, w[aspectCurrency])
	}
	if c.cents && w[aspectCurrency] != "" {
		err = cmp.Or(err, errors.New("the header says cents: write only the number"))
	}
	if err != nil {
		return 0, err
	}
	divisor := int64(1)
	if c.cents || w[aspectCents] != "" {
		divisor = 100
	}
	amount, _, err := scaledMoney(decimal, 1, divisor)
	return amount, err
}

// describe says how the cost is read, or returns "".
func (c *costColumn) describe(t *tabular.Reader) string {
	if c.index < 0 {
		if len(c.unread) == 0 {
			return ""
		}
		return "none: the prices apply; to bill " + strings.Join(c.unread, " or ") + " instead, pass --columns cost=NAME"
	}
	s := t.Columns[c.index]
	if c.ownKey >= 0 {
		s += " + " + t.Columns[c.ownKey]
	}
	if c.cents {
		s += ", in cents"
	}
	if c.currency != "" {
		s += ", " + c.currency
	}
	if c.unlessPriced {
		return s + ": billed unless you have a price for the model"
	}
	return s + ": billed instead of the prices"
}
