package importers

import (
	"fmt"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/cli/tabular"
	"github.com/openclaw/clawd/test/variant"
)

func peopleOf(text string) (*People, error) {
	table, err := tabular.New(strings.NewReader(text), tabular.Options{})
	if err != nil {
		return nil, err
	}
	return ReadPeople(table, nil)
}

// lineupText returns the entries of a file in one line, or its error.
func lineupText(text string) string {
	people, err := peopleOf(text)
	if err != nil {
		return err.Error()
	}
	line := people.Lineup.Currency
	add := func(name string, budget *string) {
		line += " " + name
		if budget != nil {
			line += "(" + *budget + ")"
		}
	}
	for _, team := range people.Lineup.Teams {
		add(team.Name, team.Budget)
	}
	for _, m := range people.Lineup.Members {
		add(m.Team+":"+m.Name, m.Budget)
		if m.Models != nil {
			line += fmt.Sprint(*m.Models)
		}
	}
	return strings.TrimSpace(line)
}

func TestFilesOfPeople(t *testing.T) {
	for text, want := range map[string]string{
		"userPrincipalName,accountEnabled,department\na,True,t\nb,False,u\nroom,True,":                      "t t:a",
		"Email,Status [READ ONLY],2sv Enrolled [READ ONLY],Department\na,Active,True,t\nb,Suspended,True,t": "t t:a",
		"Username,Status,Department\na,DEPROVISIONED,u\na,LOCKED_OUT,t\nc,STAGED,t":                         "t t:a",
		"user,suspended,team\na,false,t\nb,true,t":                                                          "t t:a",
		"user,status,team\na,part-time,t":                                                                   "t t:a",
		"user,team,Personal limit\na,t,5":                                                                   "t t:a(5/month)",
		"user,team,Daily AI limit\na,t,5":                                                                   "t t:a(5/day)",
		"user,team,Cap per week\na,t,5":                                                                     "t t:a(5/week)",
		"user,team,Budget per team member\na,t,5":                                                           "t t:a(5/month)",
		"displayName,userPrincipalName,department\nA,a@example.com,R&D":                                     "R&D R&D:a@example.com",
		"First Name [Required],Email Address [Required],Department,Storage limit\nA,a@b,t,30GB":             "t t:a@b",
		"Name\tTeam\tDaily limit\n a \tt\t$1,500\nNan\tt\t20 per week":                                      "USD t t:a(1500/day) t:Nan(20/week)",
		"Name;Team;Budget;Team budget (EUR)\na;t;1.500;\nb;t;;2.000,50 €":                                   "EUR t(2000.5/month) t:a(1500/month) t:b",
		"user,team,budget,models\na,t,None,All\nb,t,0,gpt-5* !gpt-5-pro":                                    "t t:a()[] t:b(0/month)[gpt-5* !gpt-5-pro]",
		"user;team;budget\na;t;5/day@Asia/Tokyo\nb;t;5/day,tokens=9/month":                                  "t t:a(5/day@Asia/Tokyo) t:b(5/day,tokens=9/month)",
	} {
		if got := lineupText(text); got != want {
			t.Errorf("%q is %s, want %s", text, got, want)
		}
	}
}

func TestBadFilesOfPeople(t *testing.T) {
	const begin = "person,team,budget,team budget\nada,t,$5,9\n"
	for _, row := range []string{
		"Ada ,t,,", "b,,,", ",t,,", "b,#N/A,,", "#REF!,t,,", "Zo?,t,,", "Zo\xeb,t,,", "b,t", "b,t,,8", "b,t,-,", "b,t,N/A,", "b,t,-5,", "b,t,5-,",
		"b,t,($5),", "b,t,1.500,", "b,t,5k,", "b,t,5%,", "b,t,5/year,", "b,t,5 biweekly,", "b,t,5 tokens,", "b,t,5 cents,", "b,t,€5,",
	} {
		if got := lineupText(begin + row + "\nc,t,,"); !strings.HasPrefix(got, "line 3: ") {
			t.Errorf("%q: %s", row, got)
		}
	}
	for text, want := range map[string]string{
		"person,team,annual budget\na,t,5":                 `"annual budget" cannot be read`,
		"person,team,token budget\na,t,5":                  `"token budget" cannot be read`,
		"person,team,daily budget,monthly budget\na,t,5,9": "--columns budget=NAME",
		"person,team,Claude quota\na,t,5":                  "--columns budget=-",
		"person,team,status\na,t,active\nb,t,gone":         "--columns state=-",
		"person,unit\na,t":                                 "--columns team=NAME",
	} {
		if got := lineupText(text); !strings.Contains(got, want) {
			t.Errorf("%q: %s, want %s", text, got, want)
		}
	}
}

func TestTooManyPeople(t *testing.T) {
	rows := []string{"person,team"}
	for i := range wire.MaxLineup + 1 {
		rows = append(rows, fmt.Sprintf("p%d,t", i))
	}
	if _, err := peopleOf(strings.Join(rows, "\n")); err == nil || !strings.Contains(err.Error(), "more than 10000 people") {
		t.Error(err)
	}
}

func TestPeopleInEveryForm(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		name := rapid.SampledFrom([]string{"zo\u00eb", " zoe\u0308\u00a0"}).Draw(t, "name")
		text := savedTable(t, []string{"person", "team", "budget"}, []string{name, "t", variant.Number(t, 1200)}, []string{"007", "t", "2.50"})
		if got := lineupText(text); got != "t t:zo\u00eb(1200/month) t:007(2.5/month)" {
			t.Fatalf("%q: %s", text, got)
		}
	})
}

// Each row of an accepted file is skipped, or a member with its line and its team.
func FuzzPeople(f *testing.F) {
	f.Add("person,team,budget,team budget,models\na,t,\"$1,500.00\",5/day@UTC,gpt*\nb,u,none,,all\n")
	f.Fuzz(func(t *testing.T, text string) {
		people, err := peopleOf(text)
		if err != nil {
			return
		}
		for i := range people.Input.Rows - people.Disabled.Count - people.WithoutTeam.Count {
			m := people.Lineup.Members[i]
			if m.Name == "" || m.Name != strings.TrimSpace(m.Name) || m.Team == "" || people.Lines[fmt.Sprintf("members[%d]", i)] == 0 {
				t.Fatalf("%+v", m)
			}
		}
	})
}
