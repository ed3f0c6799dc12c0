package main

import (
	"errors"
	"strconv"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/format/literal"
	"github.com/openclaw/clawd/rating"
)

// quantity wraps a flag value of pflag and parses its text with package literal, so that 1d, 010 and
// 1e6 mean the same in all flags, arguments and settings.
type quantity struct {
	pflag.Value
	canonical func(string) (string, error)
}

// Set implements pflag.Value. After an error, the value is unchanged.
func (q quantity) Set(s string) error {
	text, err := q.canonical(s)
	if err != nil {
		return err
	}
	before := q.String()
	if err := q.Value.Set(text); err != nil {
		must(q.Value.Set(before)) // pflag sets the nearest number
		return errors.New("out of range")
	}
	return nil
}

// boolQuantity is a quantity for flags without a value.
type boolQuantity struct{ quantity }

// IsBoolFlag tells pflag that the flag needs no value.
func (boolQuantity) IsBoolFlag() bool { return true }

// canonicalForms convert text to the form that pflag's own types parse.
var canonicalForms = map[string]func(string) (string, error){
	"duration": formatted(literal.Duration, time.Duration.String),
	"int":      formatted(literal.Whole, itoa),
	"int64":    formatted(literal.Whole, itoa),
	"uint64": func(s string) (string, error) {
		if n, err := strconv.ParseUint(s, 10, 64); err == nil {
			return utoa(n), nil // it may be greater than an int64
		}
		return formatted(literal.Whole, itoa)(s)
	},
	"float64": literal.Number,
	"bool":    formatted(literal.Bool, strconv.FormatBool),
}

func formatted[T any](parse func(string) (T, error), format func(T) string) func(string) (string, error) {
	return func(s string) (string, error) {
		v, err := parse(s)
		return format(v), err
	}
}

// parseMoney reads an amount of money in any spelling of a number.
func parseMoney(s string) (client.Money, error) {
	number, err := literal.Number(s)
	if err != nil {
		return 0, err
	}
	return rating.ParseMoney(number)
}

func parseNumber(s string) (float64, error) {
	number, err := literal.Number(s)
	if err != nil {
		return 0, err
	}
	return strconv.ParseFloat(number, 64)
}

// parseSeconds reads a duration, or a number of seconds.
func parseSeconds(s string) (float64, error) {
	if d, err := literal.Duration(s); err == nil {
		return d.Seconds(), nil
	}
	return parseNumber(s)
}

// readQuantities makes all flags of a set parse quantities with package literal.
func readQuantities(flags *pflag.FlagSet) {
	flags.VisitAll(func(f *pflag.Flag) {
		canonical := canonicalForms[f.Value.Type()]
		switch f.Value.(type) {
		case quantity, boolQuantity:
			return
		}
		if canonical == nil {
			return
		}
		q := quantity{f.Value, canonical}
		if f.Value.Type() == "bool" {
			f.Value = boolQuantity{q}
			return
		}
		f.Value = q
	})
}

// eachCommand calls fn for a command and all commands below it.
func eachCommand(cmd *cobra.Command, fn func(*cobra.Command)) {
	fn(cmd)
	for _, sub := range cmd.Commands() {
		eachCommand(sub, fn)
	}
}
