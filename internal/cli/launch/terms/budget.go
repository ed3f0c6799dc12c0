package terms

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/rating"
)

// PerRun is the period of a budget that limits one run.
const PerRun = "run"

// periods has the words for the current period of each calendar unit.
var periods = map[string]string{"hour": "this hour", "day": "today", "week": "this week", "month": "this month"}

// maxBudget is the largest budget, in units of the currency.
const maxBudget = 1_000_000

const (
	MaxBudgetAmount = maxBudget * rating.Nano(1e9)
	// SmallestBudget replaces a budget of 0 under a plan, because a limit of 0 also denies the calls that cost nothing.
	SmallestBudget = rating.Nano(1)
)

// rateTime matches the time in which a budget refills, such as 10m.
var rateTime = regexp.MustCompile(`^[1-9]\d{0,3}[smh]$`)

// IsRate reports whether a period is a time of refill, such as 10m.
func IsRate(period string) bool { return rateTime.MatchString(period) }

// Budget is an amount of money for a period.
type Budget struct {
	Amount rating.Nano
	// Period is PerRun, a unit of the calendar (hour, day, week or month), or the time in which the budget refills, such as 10m.
	Period string
	// Removed ends the budget that the agent has for the period.
	Removed bool
	// Calendar is the limit of a budget for a unit of the calendar. It can also count tokens or requests.
	Calendar *ratelimit.LimitSpec
}

func (b Budget) name() string {
	if b.Calendar != nil {
		return b.Calendar.Name
	}
	return b.Period
}

// OutlastsRun reports whether the budget stays in force for later runs.
func (b Budget) OutlastsRun() bool { return b.Period != PerRun }

// ParseBudgets reads the budgets of ratelimit.ParseBudgets, and the forms that only runs have:
// 0.50/run, 2/10m and none/week.
func ParseBudgets(texts []string) ([]Budget, error) {
	var budgets []Budget
	for _, text := range texts {
		b, err := parseBudget(strings.TrimSpace(text))
		if err != nil {
			return nil, fmt.Errorf("the budget %q %w", text, err)
		}
		if slices.ContainsFunc(budgets, func(other Budget) bool { return other.name() == b.name() }) {
			return nil, fmt.Errorf("two budgets have the period %s: give one", b.Period)
		}
		budgets = append(budgets, b)
	}
	return budgets, nil
}

func parseBudget(text string) (b Budget, err error) {
	amount, window, _ := strings.Cut(text, "/")
	b.Period, _, _ = strings.Cut(window, "@")
	onlyForRuns := window == PerRun || IsRate(window)
	if onlyForRuns {
		window = "day" // The amount has the same form for all periods.
	} else if periods[b.Period] == "" {
		return b, errors.New("has no period: add /run, /hour, /day, /week, /month or a time, as in 5/day or 2/10m")
	}
	if unit, value, _ := strings.Cut(amount, "="); cmp.Or(value, unit) == "none" {
		b.Removed = true
		amount = strings.TrimSuffix(amount, "none") + "0"
	}
	errAmount := fmt.Errorf("needs an amount from 0 to %d: write 5/day, since a shell expands $5", maxBudget)
	limits, err := ratelimit.ParseBudgets(amount + "/" + window)
	if err != nil || len(limits) != 1 {
		return b, errAmount
	}
	l := &limits[0]
	b.Amount = rating.Nano(l.Capacity)
	switch {
	case b.Amount < 0 || l.Unit == ratelimit.Money && b.Amount > MaxBudgetAmount:
		return b, errAmount
	case !onlyForRuns:
		b.Calendar = l
	case l.Unit != ratelimit.Money:
		return b, errors.New("counts no money: give it an hour, a day, a week or a month")
	case IsRate(b.Period) && !b.Removed && b.Amount == 0:
		return b, errors.New("would never refill: write 0/day")
	}
	return b, nil
}

// LocalZone returns the IANA name of the user's time zone. If the system tells no such name, as Windows does not, it returns the
// zone with the present offset in whole hours, or "" for UTC.
func LocalZone() string {
	name, set := os.LookupEnv("TZ")
	if !set {
		name, _ = os.Readlink("/etc/localtime") // Without the link, the name is empty.
	}
	if _, after, found := strings.Cut(name, "zoneinfo/"); found {
		name = after
	}
	name = strings.TrimPrefix(name, ":")
	if _, err := time.LoadLocation(name); err == nil && name != "" && name != "Local" {
		return name
	}
	_, offset := time.Now().Zone()
	if hours := offset / 3600; hours != 0 {
		return fmt.Sprintf("Etc/GMT%+d", -hours) // These names have the opposite sign.
	}
	return ""
}
