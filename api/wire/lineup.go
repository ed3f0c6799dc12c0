package wire

// MaxLineup bounds each list of a Lineup.
const MaxLineup = 10_000

// Lineup is the body of POST /v1/lineup, which changes many members as a whole. What it does not state stays as it is.
type Lineup struct {
	// Teams are created if they do not exist.
	Teams   []LineupTeam   `json:"teams,omitempty"`
	Members []LineupMember `json:"members,omitempty"`
	// Add lets Members name people who are no members yet.
	Add bool `json:"add,omitempty"`
	// Remove has the members that are removed with their keys. Prune suspends all people of all
	// teams that Members lacks. They are removed after seven days, unless a lineup with Add or Prune
	// lists them again.
	Remove []string `json:"remove,omitempty"`
	Prune  bool     `json:"prune,omitempty"`
	// Suspend names people to suspend, like Prune. No later lineup ends such a suspension.
	Suspend []string `json:"suspend,omitempty"`
	// Keys says who gets an API key: KeysForAdded, KeysForAll or KeysReplace. Default: nobody.
	Keys string `json:"keys,omitempty"`
	// DefaultBudget is the budget of each new member for which Members states none.
	DefaultBudget string `json:"default_budget,omitempty"`
	// Currency is that of the budgets, if their source states one. It must be that of the tenant's prices.
	Currency string `json:"currency,omitempty"`
}

// The values of Lineup.Keys.
const (
	KeysForAdded = "added"   // the members that the lineup adds
	KeysForAll   = "all"     // all of Members
	KeysReplace  = "replace" // all of Members, whose other keys are revoked
)

// LineupTeam is a team of a Lineup. Budget is as in TeamSettings.
type LineupTeam struct {
	Name   string  `json:"name"`
	Budget *string `json:"budget,omitempty"`
}

// LineupMember is a member of a Lineup. Budget and Models are as in TeamSettings.
type LineupMember struct {
	Name   string    `json:"name"`
	Team   string    `json:"team,omitempty"`
	Budget *string   `json:"budget,omitempty"`
	Models *[]string `json:"models,omitempty"`
}
