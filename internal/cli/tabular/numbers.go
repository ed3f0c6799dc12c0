package tabular

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
)

// Numbers reads the numbers of a table, whose decimal separator is a point or a comma.
type Numbers struct {
	// Comma is the decimal separator, '.' or ','. 0: not known yet.
	Comma byte
}

var (
	errNumber = errors.New("want a number")
	errWhole  = errors.New("want a whole number")
)

// Learn looks for a number that only one decimal separator explains.
func (n *Numbers) Learn(values []string) {
	for _, v := range values {
		if n.Comma != 0 {
			return
		}
		n.Comma = separatorOf(strip(v))
	}
}

// strip removes the spaces of a number, which can group its digits.
func strip(s string) string {
	return strings.NewReplacer(" ", "", "\u00a0", "", "\u202f", "", "\u2009", "", "'", "", "’", "").Replace(Clean(s))
}

// separatorOf returns the decimal separator of a number, or 0 if it can be either. A single point
// or comma before three digits can separate thousands.
func separatorOf(s string) byte {
	point, comma := strings.LastIndexByte(s, '.'), strings.LastIndexByte(s, ',')
	switch {
	case point < 0 && comma < 0:
		return 0
	case point >= 0 && comma >= 0:
		return s[max(point, comma)]
	}
	at := max(point, comma)
	other := byte(',' + '.' - s[at])
	switch {
	case strings.Count(s, s[at:at+1]) > 1:
		return other
	case len(s)-at-1 == 3 && at >= 1 && at <= 3 && s[0] != '0' && strings.Trim(s[at+1:], "0123456789") == "":
		return 0
	}
	return s[at]
}

// Decimal returns a number as text with a decimal point and without grouping, such as 1234.5.
func (n *Numbers) Decimal(s string) (string, error) {
	s = strip(s)
	if s == "" {
		return "", errNumber
	}
	mark := separatorOf(s)
	switch {
	case !strings.ContainsAny(s, ".,"):
		mark = '.'
	case mark == 0 && n.Comma != 0:
		mark = n.Comma
	case mark == 0 && strings.IndexByte(s, '.') >= 0:
		mark = '.' // 1.234 is usual in data, and 1,234 is not
	case mark == 0:
		return "", &AmbiguousError{s, fmt.Sprintf("%s or %s", strings.Replace(s, ",", ".", 1), strings.Replace(s, ",", "", 1)), ChoiceComma}
	}
	whole := s
	fraction := ""
	fractional := false
	if i := strings.LastIndexByte(s, mark); i >= 0 {
		whole = s[:i]
		fraction = s[i+1:]
		fractional = true
	}
	groups := strings.FieldsFunc(whole, func(r rune) bool { return r == '.' || r == ',' })
	for i, g := range groups {
		if i > 0 && len(g) != 3 {
			return "", errNumber
		}
	}
	text := strings.Join(groups, "")
	if fractional {
		text = text + "." + fraction
		if whole == "" || whole == "-" || whole == "+" {
			text = whole + "0." + fraction
		}
	}
	if _, err := strconv.ParseFloat(text, 64); err != nil || strings.Trim(text, "0123456789.eE+-") != "" {
		return "", errNumber
	}
	return strings.TrimPrefix(text, "+"), nil
}

// Whole returns a number without a fraction: 1234, "1,234", 1234.0 and 1.2e3. 1.234 can be an
// average or a number with a thousands separator, unless the decimal separator is known.
func (n *Numbers) Whole(s string) (int64, error) {
	if v, err := strconv.ParseInt(s, 10, 64); err == nil {
		return v, nil
	}
	plain := strip(s)
	if n.Comma == 0 && separatorOf(plain) == 0 {
		if strings.Contains(plain, ".") {
			return 0, &AmbiguousError{s, fmt.Sprintf("%s or %s", plain, strings.Replace(plain, ".", "", 1)), ChoiceComma}
		}
		plain = strings.Replace(plain, ",", "", 1) // a whole number has no decimals
	}
	text, err := n.Decimal(plain)
	if err != nil {
		return 0, errWhole
	}
	x, err := strconv.ParseFloat(text, 64)
	if err != nil || x != math.Trunc(x) || math.Abs(x) > 1<<53 {
		return 0, errWhole
	}
	return int64(x), nil
}
