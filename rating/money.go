package rating

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"

	"github.com/openclaw/clawd/internal/format/decimal"
)

// Nano is an amount of money in 10⁻⁹ of one unit of a currency. Its JSON form
// is a decimal string, such as "0.0025".
type Nano int64

const (
	// Unit is one unit of a currency: one dollar, one euro.
	Unit Nano = 1_000_000_000

	// MaxAmount bounds every amount that this package returns: 10⁹ units. The sum of four such amounts fits into an int64.
	MaxAmount = 1_000_000_000 * Unit

	moneyPlaces  = 9
	maxMoneyText = 32 // characters; longer text is refused before it is parsed
)

// ErrInvalidMoney is the kind of every error of ParseMoney.
var ErrInvalidMoney = errors.New("invalid amount of money")

// ParseMoney reads a decimal such as "12", "0.06", "-1.5" or "5e-05": at most nine
// digits after the point, at most MaxAmount in size. Spaces and a missing digit on
// either side of the point are refused.
func ParseMoney(s string) (Nano, error) {
	if len(s) > maxMoneyText {
		return 0, fmt.Errorf("%w: longer than %d characters", ErrInvalidMoney, maxMoneyText)
	}
	n, ok := decimal.Parse(s)
	if !ok {
		return 0, fmt.Errorf("%w: %q is not a decimal number", ErrInvalidMoney, s)
	}
	scaled, err := n.Scaled(moneyPlaces)
	switch amount := Nano(scaled); {
	case errors.Is(err, decimal.ErrPlaces):
		return 0, fmt.Errorf("%w: %q has more than %d digits after the point", ErrInvalidMoney, s, moneyPlaces)
	case err != nil || amount > MaxAmount || amount < -MaxAmount:
		return 0, fmt.Errorf("%w: %q is more than %v", ErrInvalidMoney, s, MaxAmount)
	}
	return Nano(scaled), nil
}

// String is the shortest decimal of n.
func (n Nano) String() string { return string(n.Append(nil)) }

// Append appends what String returns.
func (n Nano) Append(b []byte) []byte {
	size := uint64(n)
	if n < 0 {
		b, size = append(b, '-'), -size
	}
	b = strconv.AppendUint(b, size/uint64(Unit), 10)
	rest := size % uint64(Unit)
	if rest == 0 {
		return b
	}
	point := len(b)
	b = strconv.AppendUint(b, rest+uint64(Unit), 10) // the added unit keeps the zeros after the point
	b[point] = '.'
	return bytes.TrimRight(b, "0")
}

// MarshalJSON writes n as a decimal string.
func (n Nano) MarshalJSON() ([]byte, error) {
	return append(n.Append([]byte{'"'}), '"'), nil
}

// UnmarshalJSON reads a decimal string or a number. It parses the text of the number, so that no value is rounded to a
// float. As usual with encoding/json, null leaves n unchanged.
func (n *Nano) UnmarshalJSON(b []byte) error {
	text := string(b)
	if text == "null" {
		return nil
	}
	if b[0] == '"' {
		if err := json.Unmarshal(b, &text); err != nil {
			return fmt.Errorf("%w: %.32s", ErrInvalidMoney, b)
		}
	}
	v, err := ParseMoney(text)
	if err != nil {
		return err
	}
	*n = v
	return nil
}
