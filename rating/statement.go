package rating

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"sort"
	"strings"
	"time"
)

// Line is the usage of one model on one day under one version of a price.
type Line struct {
	Day   uint32 // days since 1970-01-01 UTC
	Model string
	// Pattern and From identify the price version that applied. Pattern is empty if no price was known at the time.
	Pattern string
	From    int64
	Usage   Usage
}

// Rated is a priced Line.
type Rated struct {
	Line
	Price  Price
	Priced bool // false: there is still no price; Charge is empty
	Charge Charge
	// Excessive reports that the line has a price, but an amount above MaxAmount. It then counts as a line without a price.
	Excessive bool
	// Former has the amount under each former form of a corrected price, the oldest first.
	Former []Nano

	// Of the parts that Breakdown.Divide returns, whose Charge has only a total. Approximate reports that the date in the zone or
	// the labels are not known.
	Labels
	Approximate bool

	before   Usage // of the month, for tiers
	teamTime int64 // of a part
}

// TeamTime returns an instant, in unix ms, at which the agent had the team that it had during this usage. For a day on which the agent
// has moved, that holds only for the parts that know of the moves; see WithMoves.
func (r *Rated) TeamTime() int64 { return cmp.Or(r.teamTime, DayStart(r.Day)) }

// rate sets the amounts of a line that has a price. The charge gets only its total.
func (r *Rated) rate(before *Usage) (err error) {
	total, ok := r.Price.amount(&r.Usage, before)
	if !ok {
		return fmt.Errorf("%w for model %q", ErrTooMuch, r.Model)
	}
	r.before, r.Charge.Total = *before, total
	r.Former, err = r.Price.former(&r.Usage, before)
	return err
}

// Statement prices the lines of one agent. The charge of a line is what its usage adds to the price of the month, day by
// day, so for tiers the lines must begin at the first day of a month. Usage without a price at its time is priced by the
// version in force at the end of its day, if there is one now.
//
// The result is ordered by day, model and price, and does not depend on the order of the lines.
func (b *Book) Statement(lines []Line) ([]Rated, error) {
	rated := make([]Rated, 0, len(lines))
	err := b.EachRated(slices.Clone(lines), func(r *Rated) (err error) {
		rated = append(rated, *r)
		if r.Priced {
			rated[len(rated)-1].Charge, err = r.Price.Rate(r.Usage, r.before)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	return rated, nil
}

// EachRated is Statement for callers that only add up totals: the charges have no items. It sorts the lines in place. The argument
// of fn is valid until fn returns, and fn must not change it.
func (b *Book) EachRated(lines []Line, fn func(*Rated) error) error {
	sort.Slice(lines, func(i, k int) bool { return lines[i].precedes(&lines[k]) })
	type account struct {
		month          time.Month
		model, pattern string
		from           int64
	}
	sofar := make(map[account]Usage)
	var r Rated
	for i := range lines {
		l := &lines[i]
		sameVersion := l.Pattern != "" && l.Pattern == r.Pattern && l.From == r.From
		if !sameVersion || r.Excessive || HasAssumedPrice(l.Model) || HasAssumedPrice(r.Model) {
			r.Price, r.Priced = b.of(l)
		}
		r.Line = *l
		r.Excessive = false
		var err error
		switch {
		case !r.Priced:
			r = Rated{Line: *l}
		case r.Price.Tiers.IsZero() && len(r.Price.Corrections) == 0:
			err = r.rate(&Usage{})
		default:
			a := account{month(l.Day), l.Model, r.Price.Model, int64(r.Price.EffectiveFrom)}
			before := sofar[a]
			sofar[a], err = before.Plus(l.Usage), r.rate(&before)
		}
		if errors.Is(err, ErrTooMuch) { // one absurd report must not keep a tenant from its statements
			r = Rated{Line: *l, Excessive: true}
		} else if err != nil {
			return err
		}
		if err := fn(&r); err != nil {
			return err
		}
	}
	return nil
}

func (l *Line) precedes(o *Line) bool {
	if l.Day != o.Day {
		return l.Day < o.Day
	}
	return cmp.Or(cmp.Compare(l.Model, o.Model), cmp.Compare(l.Pattern, o.Pattern), cmp.Compare(l.From, o.From)) < 0
}

func (b *Book) of(l *Line) (Price, bool) {
	if p, ok := b.RealPrice(l); ok {
		return p, true
	}
	if l.Pattern != "" {
		return b.Version(l.Pattern, l.From)
	}
	end := DayStart(l.Day+1) - 1
	if p, ok := b.At(l.Model, end); ok {
		return p, true
	}
	// An included price also applies before the day of its list. The operator's price of a similar name does not: that would change
	// the statements of earlier releases.
	if p, ok := b.Of(l.Model, end); ok && p.Included() {
		return p, true
	}
	// A node publishes the price of free models only once the tenant has chosen a currency.
	if strings.HasPrefix(l.Model, FreeProvider+"/") {
		return Price{Model: freePattern, Source: FreeProvider, EffectiveFrom: 1}, true
	}
	return Price{}, false
}

const dayMS = 24 * 60 * 60 * 1000

// DayOf returns the day of an instant in unix ms, which must not be before 1970.
func DayOf(ms int64) uint32 { return uint32(ms / dayMS) }

// DayStart returns the first instant of a day in unix ms.
func DayStart(day uint32) int64 { return int64(day) * dayMS }

// MonthStart returns the first day of the month that a day is in.
func MonthStart(day uint32) uint32 {
	t := time.UnixMilli(DayStart(day)).UTC()
	return day - uint32(t.Day()-1)
}

// month numbers months across years.
func month(day uint32) time.Month {
	y, m, _ := time.UnixMilli(DayStart(day)).UTC().Date()
	return time.Month(y)*12 + m
}
