package runreport

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"html"
	"io"
	"os"
	"strconv"
	"strings"

	"github.com/openclaw/clawd/internal/cli/launch/environ"
	"github.com/openclaw/clawd/internal/cli/launch/plaintext"
	"github.com/openclaw/clawd/internal/cli/launch/terms"
	"github.com/openclaw/clawd/rating"
)

// document is the format of --report. Amounts are decimal strings, and are null if the cost of the run is unknown.
type document struct {
	Agent     string          `json:"agent"`
	Session   string          `json:"session"`
	Tag       string          `json:"tag,omitempty"`
	ExitCode  int             `json:"exit_code"`
	Currency  string          `json:"currency"`
	Spent     *rating.Nano    `json:"spent"`
	Estimated *rating.Nano    `json:"estimated"`
	Calls     int             `json:"calls"`
	Denied    int             `json:"denied"`
	Denial    string          `json:"denial,omitempty"`
	Budget    *budgetDocument `json:"budget,omitempty"`
	Models    []ModelUse      `json:"models"`
	Plan      *terms.PlanUse  `json:"plan,omitempty"`
	Uncapped  Uncapped        `json:"uncapped,omitzero"`
	Survivors int             `json:"background_processes"`
	Error     string          `json:"error,omitempty"`
}

type budgetDocument struct {
	Period string      `json:"period"`
	Amount rating.Nano `json:"amount"`
	Spent  rating.Nano `json:"spent"`
	Left   rating.Nano `json:"left"`
}

// WriteJSON writes the report for programs. failure is the error that Run has returned with the report.
func (r *Report) WriteJSON(w io.Writer, failure error) error {
	d := document{
		Agent: r.Agent, Session: r.Session, Tag: r.Tag, ExitCode: r.Code, Currency: r.currency(),
		Calls: r.Calls, Denied: r.Denied, Denial: r.Denial, Models: append([]ModelUse{}, r.Models...), Survivors: r.Survivors,
		Uncapped: r.Uncapped,
	}
	if failure != nil {
		d.Error = failure.Error()
	} else {
		d.Spent, d.Estimated = &r.Spent, &r.Estimated
	}
	if b := r.Budget; b.Owner != "" {
		d.Budget = &budgetDocument{Period: b.Period, Amount: b.Amount, Spent: b.Spent, Left: b.Left()}
	}
	if r.Share > 0 {
		d.Plan = &r.Plan
	}
	encoder := json.NewEncoder(w)
	encoder.SetIndent("", "  ")
	return encoder.Encode(d)
}

func (r *Report) currency() string { return cmp.Or(r.Currency, "USD") }

// TellGitHub adds the report to the summary and to the outputs of a step of GitHub Actions. Elsewhere, it does nothing. failure is
// as in WriteJSON.
func (r *Report) TellGitHub(failure error) error {
	path := os.Getenv("GITHUB_OUTPUT")
	earlier := environ.Parse(strings.Fields(string(environ.ReadFile(path))))
	return errors.Join(appendTo(os.Getenv("GITHUB_STEP_SUMMARY"), r.markdown(failure)), appendTo(path, r.outputs(earlier, failure)))
}

func appendTo(path, text string) error {
	if path == "" {
		return nil
	}
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	_, err = file.WriteString(text)
	return errors.Join(err, file.Close())
}

// outputs adds the run to the outputs of the earlier runs of the step, because only the last value
// of an output counts. An amount is empty if the cost of any run is unknown.
func (r *Report) outputs(earlier environ.Variables, failure error) string {
	var text strings.Builder
	count := func(name string, n int) {
		before, _ := strconv.Atoi(earlier[name]) // The first run finds no value.
		fmt.Fprintf(&text, "%s=%d\n", name, before+n)
	}
	sum := func(prefix string, amount rating.Nano) {
		name := prefix + strings.ToLower(plaintext.WithoutControls(r.currency()))
		value, exists := earlier[name]
		before, err := rating.ParseMoney(value)
		total := (before + amount).String()
		if failure != nil || exists && err != nil {
			total = ""
		}
		fmt.Fprintf(&text, "%s=%s\n", name, total)
	}
	count("calls", r.Calls)
	count("denied", r.Denied)
	sum("cost_", r.Spent)
	sum("estimated_", r.Estimated)
	return text.String()
}

// markdownCode shows a text as it is. The program chooses the names of its models.
func markdownCode(text string) string {
	var escaped strings.Builder
	for _, c := range plaintext.WithoutControls(text) {
		if strings.ContainsRune("\\`*_[]|~$", c) {
			fmt.Fprintf(&escaped, "&#%d;", c)
		} else {
			escaped.WriteString(html.EscapeString(string(c)))
		}
	}
	return "<code>" + escaped.String() + "</code>"
}

func (r *Report) markdown(failure error) string {
	var text strings.Builder
	fmt.Fprintf(&text, "\n### Model calls of %s\n\n", markdownCode(r.Agent))
	if failure != nil {
		return text.String() + markdownCode(failure.Error()) + "\n"
	}
	text.WriteString("| Spent | Estimated | Calls | Denied | Budget |\n|--:|--:|--:|--:|---|\n")
	fmt.Fprintf(&text, "| %s | %s | %d | %d | %s |\n", r.money(r.Spent), r.money(r.Estimated), r.Calls, r.Denied, terms.Status{Budget: r.Budget}.Line())
	if len(r.Models) > 0 {
		text.WriteString("\n| Model | Input tokens | Output tokens | Spent |\n|---|--:|--:|--:|\n")
	}
	for _, m := range r.Models {
		fmt.Fprintf(&text, "| %s | %d | %d | %s |\n", markdownCode(m.Model), m.InputTokens, m.OutputTokens, r.money(m.Spent))
	}
	if r.Uncapped.Calls > 0 {
		fmt.Fprintf(&text, "\n%s\n", markdownCode(r.Uncapped.line()))
	}
	return text.String()
}
