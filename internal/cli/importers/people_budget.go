package importers

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/openclaw/clawd/internal/cli/tabular"
	"github.com/openclaw/clawd/internal/format/literal"
	"github.com/openclaw/clawd/ratelimit"
)

// usualPeriod is that of a budget for which neither its cell nor its header states one.
const usualPeriod = "month"

var (
	budgetLike = regexp.MustCompile(`budget|allowance|(^|spend|spending|cost|team|ly)(limit|cap$|capusd)`)
	teamLike   = regexp.MustCompile(`team|department|dept|group`)
	personLike = regexp.MustCompile(`member|person|user|individual`)
	capLike    = regexp.MustCompile(`limit|cap`)
	// mayBeBudget matches the headers under which an amount could be meant as a budget.
	mayBeBudget = regexp.MustCompile(`(?i)limit|quota|ceiling|credit|allocat|spend|amount|monthly|per month|\b(cap|max|maximum|usd|eur|gbp)\b|[$€£]`)
	// budgetWords say nothing about the unit or the period of a budget.
	budgetWords = regexp.MustCompile(`budgets?|allowance|limit|cap|amount|max(imum)?|spend(ing)?|team|department|dept|group|` +
		`person(al)?|member|user|individual|own|\b(ai|llm|api|a)\b`)
	periodWords = regexp.MustCompile(`(hour|day|dai|week|month)(ly)?`)
	// onlyShortForm matches budgets of other units than money, and lists of budgets.
	onlyShortForm = regexp.MustCompile(`=|/.*,`)
	// mayBeGrouped matches the numbers whose one separator can be that of thousands or that of decimals.
	mayBeGrouped = regexp.MustCompile(`^[1-9]\d{0,2}[.,]\d{3}$`)
)

// budgetMeaning returns whose budgets a header announces, or "".
func budgetMeaning(header string) string {
	key := tabular.Key(header)
	_, err := (&budgetColumn{currency: new(string)}).readWords(header)
	isPlainLimit := err == nil && capLike.MatchString(key) // unlike "Storage limit"
	switch {
	case !budgetLike.MatchString(key) && !isPlainLimit:
		return ""
	case teamLike.MatchString(key) && !personLike.MatchString(key):
		return "team_budget"
	}
	return "budget"
}

// checkNoBudgetIsIgnored returns an error if an unused column has amounts that may be budgets.
func checkNoBudgetIsIgnored(t *tabular.Reader, used []int) error {
	isAmount := func(cell string) bool {
		c := budgetColumn{numbers: new(tabular.Numbers), currency: new(string)}
		_, err := c.readMoney(cell)
		_, unclear := errors.AsType[*tabular.AmbiguousError](err)
		return err == nil || unclear
	}
	for i, name := range t.Columns {
		isOther := slices.Contains(used, i) || budgetMeaning(name) != "" || strings.Contains(tabular.Key(name), "storage")
		if !isOther && mayBeBudget.MatchString(name) && slices.ContainsFunc(t.Values(i), isAmount) {
			return fmt.Errorf("the column %q may have budgets: name it such as \"Monthly budget\", or ignore it with --columns budget=-", name)
		}
	}
	return nil
}

// budgetColumn reads budgets as people write them in a spreadsheet. The columns of a file share numbers and currency.
type budgetColumn struct {
	period   string // that the header states
	numbers  *tabular.Numbers
	currency *string
}

// learn reads the header and the first cells.
func (c *budgetColumn) learn(header string, cells []string) (err error) {
	if c.period, err = c.readWords(header); err != nil {
		return fmt.Errorf("the column %q cannot be read: %w; name it such as \"Monthly budget (USD)\", or remove it", header, err)
	}
	for _, cell := range cells {
		number, _ := splitAmount(cell)
		c.numbers.Learn([]string{number})
	}
	return nil
}

// readWords returns the period that a text states, and narrows the currency. A word that it does not know could change the amount.
func (c *budgetColumn) readWords(text string) (period string, err error) {
	text = wordSeparators.ReplaceAllString(strings.ToLower(text), " ")
	if found := periodWords.FindStringSubmatch(text); found != nil {
		period = strings.Replace(found[1], "dai", "day", 1)
		text = strings.Replace(text, found[0], " ", 1)
	}
	w, err := readCostWording(budgetWords.ReplaceAllString(text, " "))
	if err != nil || w[aspectCents] != "" || strings.Contains(text, "token") {
		return "", errors.New("want money per hour, day, week or month")
	}
	currency, same := sameCurrency(*c.currency, w[aspectCurrency])
	if !same {
		return "", fmt.Errorf("other budgets are in %s", *c.currency)
	}
	*c.currency = currency
	return period, nil
}

// read returns a cell in the short form of budgets. It returns nil for an empty cell, which changes nothing.
func (c *budgetColumn) read(cell string) (budget *string, err error) {
	switch {
	case cell == "":
	case strings.EqualFold(cell, "none"), strings.EqualFold(cell, "unlimited"):
		budget = new("")
	case onlyShortForm.MatchString(cell):
		budget = &cell // the node checks it
	default:
		budget = new(string)
		*budget, err = c.readMoney(cell)
	}
	if err != nil {
		return nil, fmt.Errorf("the budget is %.100q: %w", cell, err)
	}
	return budget, nil
}

func (c *budgetColumn) readMoney(cell string) (string, error) {
	cell, zone, hasZone := strings.Cut(cell, "@")
	number, words := splitAmount(strings.ReplaceAll(cell, "’", "'"))
	amount, err := c.readAmount(number)
	if _, unclear := errors.AsType[*tabular.AmbiguousError](err); unclear {
		return "", fmt.Errorf("%w: write it without a thousands separator", err)
	}
	if err != nil || strings.Contains(words, "-") {
		return "", errors.New("want an amount such as 250 or 20/day, or none")
	}
	period, err := c.readWords(words)
	budget := amount.String() + "/" + cmp.Or(period, c.period, usualPeriod)
	if hasZone {
		budget += "@" + zone
	}
	return budget, err
}

func (c *budgetColumn) readAmount(number string) (ratelimit.Quantity, error) {
	decimal, err := c.numbers.Decimal(number)
	if mayBeGrouped.MatchString(number) { // a budget has no tenths of a cent
		var whole int64
		whole, err = c.numbers.Whole(number)
		decimal = strconv.FormatInt(whole, 10)
	}
	if err == nil {
		decimal, err = literal.Number(decimal)
	}
	if err != nil {
		return 0, err
	}
	return ratelimit.ParseQuantity(decimal)
}
