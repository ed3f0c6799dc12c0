package importers

import (
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/cli/tabular"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/test/variant"
)

// assignmentsOf applies a file to agents that have pro with 7 tokens from day 3.
func assignmentsOf(text string) string {
	table, err := tabular.New(strings.NewReader(text), tabular.Options{})
	if err != nil {
		return err.Error()
	}
	given := map[string]string{}
	if strings.Contains(text, "Paid since") {
		given["period_start"] = "Paid since"
	}
	file, err := ReadAssignments(table, given, tabular.Instants{})
	if err != nil {
		return err.Error()
	}
	have := wire.Assignment{Policy: "pro", MonthStart: 3, Limits: map[string]ratelimit.Quantity{"monthly": ratelimit.WholeQuantity(7)}}
	limits := []ratelimit.LimitSpec{{Name: "monthly", Terms: ratelimit.Terms{Window: &ratelimit.Window{Unit: ratelimit.Monthly}}}}
	var results []string
	for _, row := range file.Rows {
		a := row.Over(&have, &ratelimit.Policy{Name: row.Policy, Limits: limits})
		results = append(results, strings.TrimSpace(a.Agent+" "+a.Terms()+" "+a.PeriodStart))
	}
	return strings.Join(results, "; ")
}

func TestAssignmentFiles(t *testing.T) {
	const header = "Customer ID,Plan,Billing day,Monthly limit\n"
	const paid = "agent,plan,Paid since\n"
	for text, want := range map[string]string{
		header + "007,pro,,\nTotal,,,9\n":             "007 pro (monthly=7, months from day 3)",
		header + "a,max,,\n":                          "a max (months from day 3)",
		header + "a,pro,none,none\nb,None,,":          "a pro; b none",
		header + "a,pro,31,0\n":                       "a pro (monthly=0, months from day 31)",
		"agent,policy,monthly\na,max,55\n":            "a max (months from day 3)",
		header + "a,pro,,\na,max,,\n":                 `line 3: "a" is also in line 2`,
		header + "a,,1,\n":                            "line 2: the policy is missing",
		header + "a,pro,32,\n":                        "line 2: the month starts",
		header + "a,pro,,#N/A\n":                      `line 2: the limit "Monthly"`,
		header + "51.0,pro,,\n":                       "line 2: the agent",
		header + "1.2E+11,pro,,\n":                    "line 2: the agent",
		"agent,plan,Paid since\na,max,2027-03-05\n":   "a max 2027-03-05",
		"agent,plan,Paid since\na,max,3/5/27\n":       "line 2: the period starts",
		"agent,plan,Period start\na,max,3/5/27\n":     "a max (months from day 3)",
		paid + "a,max,2027/01/03\n":                   "a max 2027-01-03",
		paid + "a,max,25.12.2026\n":                   "a max 2026-12-25",
		paid + "a,max,3 January 2027\n":               "a max 2027-01-03",
		paid + "a,max,20270103\n":                     "a max 2027-01-03",
		paid + "a,max,2027-01-03 14:22\n":             "a max 2027-01-03",
		paid + "a,max,2027-01-03T23:30:00-05:00\n":    "a max 2027-01-04",
		paid + "a,max,1798977600\nb,max,none\n":       "a max 2027-01-03; b max",
		paid + "a,max,03/04/2027\nb,max,25/12/2026\n": "a max 2027-04-03; b max 2026-12-25",
		paid + "a,max,03/04/2027\nb,max,12/25/2026\n": "a max 2027-03-04; b max 2026-12-25",
		paid + "a,max,25/12/2026\nb,max,12/25/2026\n": "line 3: the period starts",
		paid + "a,max,03/04/2027\n":                   `line 2: "03/04/2027" can be day 3 of month 4, or day 4 of month 3`,
		paid + "a,max,31.02.2027\n":                   "line 2: the period starts",
		paid + "a,max,46390\n":                        "line 2: the period starts", // a spreadsheet's number of the day
		"agent,price\na,5\n":                          "no column has the policy",
	} {
		if got := assignmentsOf(text); !strings.HasPrefix(got, want) {
			t.Errorf("%q: %s, want %s", text, got, want)
		}
	}
}

func TestAssignmentsInEveryForm(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		text := savedTable(t, []string{"customer", "plan", "month_start", "monthly_limit"}, []string{"zoe\u0308", "pro", "15", variant.Number(t, 1200)})
		if got := assignmentsOf(text); got != "zo\u00eb pro (monthly=1200, months from day 15)" {
			t.Fatalf("%q: %s", text, got)
		}
	})
}

func FuzzAssignmentFile(f *testing.F) {
	f.Add("agent,plan,billing day,limit:monthly\na,pro,3,1e3\n")
	f.Fuzz(func(t *testing.T, text string) {
		if first, second := assignmentsOf(text), assignmentsOf(text); len(text) < maxCellBytes && first != second {
			t.Errorf("%q, and then %q", first, second)
		}
	})
}
