package importers

import (
	"fmt"
	"slices"
	"strings"

	"github.com/openclaw/clawd/internal/cli/tabular"
)

// The keys of the headers and the cells with which directories mark the accounts of former people.
var (
	enabledHeaders  = strings.Fields("accountenabled enabled active isactive statusreadonly accountstatus userstatus status")
	disabledHeaders = strings.Fields("suspended disabled accountdisabled blockcredential signinblocked")
	// A person who has forgotten a password still works for the company.
	enabledStates  = strings.Fields("active enabled provisioned pendinguseraction recovery passwordreset passwordexpired lockedout")
	disabledStates = strings.Fields("inactive disabled suspended archived deprovisioned deactivated staged deleted terminated blocked")
	// directoryLogins are the headers by which an export without states is recognised.
	directoryLogins = strings.Fields("userprincipalname samaccountname emailaddressrequired userlogin")
)

// findState returns the column that says which accounts are enabled, or -1. A status such as
// "full-time" is about something else.
func findState(t *tabular.Reader) int {
	for _, header := range slices.Concat(disabledHeaders, enabledHeaders) {
		isState := func(cell string) bool {
			_, err := isEnabled(header, cell)
			return err == nil && tabular.Key(cell) != ""
		}
		if i := t.Find(header); i >= 0 && slices.ContainsFunc(t.Values(i), isState) {
			return i
		}
	}
	return -1
}

// isEnabled reads the state of an account. An empty cell marks nobody as disabled.
func isEnabled(header, cell string) (bool, error) {
	yesDisables := slices.Contains(disabledHeaders, tabular.Key(header))
	switch key := tabular.Key(cell); {
	case cell == "", slices.Contains(enabledStates, key):
		return true, nil
	case slices.Contains(disabledStates, key):
		return false, nil
	case key == "true", key == "yes", cell == "1":
		return !yesDisables, nil
	case key == "false", key == "no", cell == "0":
		return yesDisables, nil
	}
	return false, fmt.Errorf("the column %q has %.100q: write active or disabled, or ignore the column with --columns state=-", header, cell)
}

// skips reports whether a row counts as absent, and notes why. A directory also lists rooms and
// guests, which have no department. In a sheet that a person has written, that is a mistake.
func (f *peopleFile) skips(cells map[string]string) (bool, error) {
	if isTotal(cells["person"], cells["team"]) {
		f.Totals.add(cells["person"] + cells["team"])
		return true, nil
	}
	state, hasState := f.columns["state"]
	if hasState {
		enabled, err := isEnabled(f.table.Columns[state], cells["state"])
		if err != nil {
			return false, err
		}
		if !enabled {
			f.Disabled.add(cells["person"])
			return true, nil
		}
	}
	isExport := hasState || f.table.Find(directoryLogins...) >= 0
	if isExport && cells["team"] == "" && cells["budget"] == "" {
		f.WithoutTeam.add(cells["person"])
		return true, nil
	}
	return false, nil
}

// isTotal reports whether a row has only a label of a sum in place of a person and a team.
func isTotal(person, team string) bool {
	labels := []string{"total", "totals", "grandtotal", "subtotal", "sum"}
	return (person == "" || team == "") && slices.Contains(labels, tabular.Key(person+team))
}

// Skipped counts the rows that are left out for one reason, and has the first names.
type Skipped struct {
	Count int
	First []string
}

func (s *Skipped) add(name string) {
	s.Count++
	if len(s.First) < maxBadRows {
		s.First = append(s.First, name)
	}
}
