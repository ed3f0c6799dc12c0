package api

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"

	"github.com/openclaw/clawd/api/wire"
)

// lineup answers POST /v1/lineup.
func (t teams) lineup(w http.ResponseWriter, r *http.Request) error {
	c, err := changeCall(w, r)
	if err != nil {
		return err
	}
	var in wire.Lineup
	if err := readJSON(w, r, maxBatchBody, &in, false); err != nil {
		return err
	}
	if err := checkLineup(&in); err != nil {
		return err
	}
	done, err := t.ApplyLineup(r.Context(), c, in)
	return t.respond(w, r, done, err)
}

func checkLineup(in *wire.Lineup) error {
	switch {
	case max(len(in.Teams), len(in.Members), len(in.Remove), len(in.Suspend)) > wire.MaxLineup:
		return Invalid("body", "has a list with more than %d elements", wire.MaxLineup)
	case !slices.Contains([]string{"", wire.KeysForAdded, wire.KeysForAll, wire.KeysReplace}, in.Keys):
		return Invalid("keys", "must be added, all or replace")
	case in.Prune && len(in.Members) == 0:
		return Invalid("prune", "would remove everybody, because members is empty: name the people in remove")
	}
	for i, team := range in.Teams {
		if err := checkNewName("name", team.Name, MaxNameBytes); err != nil {
			return within(fmt.Sprintf("teams[%d]", i), err)
		}
	}
	for i, m := range in.Members {
		if err := cmp.Or(checkNewName("name", m.Name, MaxNameBytes), checkPrefix("team", m.Team, MaxNameBytes)); err != nil {
			return within(fmt.Sprintf("members[%d]", i), err)
		}
	}
	for i, name := range in.Remove {
		if err := checkName(fmt.Sprintf("remove[%d]", i), name, MaxNameBytes); err != nil {
			return err
		}
	}
	for i, name := range in.Suspend {
		if err := checkName(fmt.Sprintf("suspend[%d]", i), name, MaxNameBytes); err != nil {
			return err
		}
	}
	return checkPrefix("currency", in.Currency, len("USD"))
}
