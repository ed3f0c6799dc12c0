package top

import (
	"fmt"
	"strings"
	"time"

	"github.com/mattn/go-runewidth"

	"github.com/openclaw/clawd/client"
)

// Screen contains the user's choices and the size of the screen.
type Screen struct {
	Width, Height int
	Colours       bool
	Every         time.Duration
	Sort          Column
	Reverse       bool
	Selected      int // row of the agent under the cursor
	first         int // first visible row of the agents
	Paused        bool
	Help          bool
	Explanation   []string // nil = not shown
	Error         string   // error of the latest sample
}

// Minimum size of the screen.
const (
	minWidth  = 20
	minHeight = 6
)

const keysLine = "q quit  ↑↓ select  ←→ sort  r reverse  enter explain  space pause  h help"

// View formats the screen: Height lines of at most Width cells. s.Agents must be sorted.
func (sc *Screen) View(s *Snapshot) []string {
	if sc.Width < minWidth || sc.Height < minHeight {
		return sc.fill([]string{cut("screen too small", sc.Width)}, "")
	}
	head := sc.head(s)
	switch {
	case sc.Help:
		return sc.fill(append(head, help(sc.Width)...), "press any key to return")
	case sc.Explanation != nil:
		return sc.fill(append(head, sc.explanation()...), "press any key to return")
	}
	body := append(head, sc.nodes(s)...)
	body = append(body, "")
	body = append(body, sc.agents(s, sc.Height-len(body)-1)...)
	return sc.fill(body, keysLine)
}

// Page formats the complete snapshot as text for a pipe: all rows, without cursor and keys.
func (sc *Screen) Page(s *Snapshot) []string {
	lines := sc.head(s)
	sc.Height = 3 * (len(s.Nodes) + 1) // fits all nodes
	lines = append(append(lines, sc.nodes(s)...), "")
	cols := append([]column(nil), agentColumns...)
	cols[sc.Sort].sorted = true
	var rows [][]field
	for i := range s.Agents {
		rows = append(rows, agentRow(&s.Agents[i]))
	}
	if len(rows) == 0 {
		return append(lines, "no agent has consumed tokens on this node yet")
	}
	return append(lines, tableLines(cols, rows, sc.Width, -1, sc.Colours)...)
}

// fill truncates or fills lines to the size of the screen and adds the last line.
func (sc *Screen) fill(lines []string, last string) []string {
	out := make([]string, 0, sc.Height)
	for i := 0; i < sc.Height-1; i++ {
		line := ""
		if i < len(lines) {
			line = lines[i]
		}
		out = append(out, line)
	}
	return append(out, paint(fit(last, sc.Width, false), faint, sc.Colours))
}

// parts joins as many fields as fit, separated by two spaces.
func (sc *Screen) parts(list ...field) string {
	var b strings.Builder
	used := 0
	for _, f := range list {
		w := runewidth.StringWidth(f.text)
		lead := 0
		if used > 0 {
			lead = gap
		}
		if f.text == "" || used+lead+w > sc.Width {
			continue
		}
		b.WriteString(strings.Repeat(" ", lead) + paint(f.text, f.style, sc.Colours))
		used += lead + w
	}
	return b.String()
}

func (sc *Screen) head(s *Snapshot) []string {
	up, degraded := 0, 0
	for _, n := range s.Nodes {
		if n.State == client.StateReady {
			up++
		}
		if len(n.Degraded) > 0 {
			degraded++
		}
	}
	members := field{fmt.Sprintf("%d of %d nodes ready", up, len(s.Nodes)), green}
	if up < len(s.Nodes) {
		members.style = red
	}
	state := field{fmt.Sprintf("every %s", sc.Every), faint}
	if sc.Paused {
		state = field{"paused", yellow}
	}
	trouble := field{}
	if degraded > 0 {
		trouble = field{fmt.Sprintf("%d degraded", degraded), yellow}
	}
	clock := ""
	if !s.At.IsZero() {
		clock = s.At.Format(time.TimeOnly)
	}
	lines := []string{
		sc.parts(field{"clawd top", bold}, field{printable(s.Cluster), cyan}, members, trouble, field{clock, plain}, state),
		sc.parts(
			field{compactNumber(s.Total.Allowed+s.Total.Denied) + " decisions/s", plain},
			field{compactNumber(s.Total.Denied) + " denied/s (" + percent(s.Total.DeniedShare()) + ")", deniedStyle(s.Total)},
			field{compactNumber(s.Total.Tokens) + " tokens/s", plain},
			field{"p99 " + latency(s.Total.P99), plain}),
	}
	switch {
	case sc.Error != "":
		lines = append(lines, paint(fit(printable(sc.Error), sc.Width, false), red, sc.Colours))
	case s.Since == 0:
		lines = append(lines, paint(fit("rates follow with the second sample", sc.Width, false), faint, sc.Colours))
	case len(s.Notes) > 0:
		lines = append(lines, paint(fit(strings.Join(s.Notes, "; "), sc.Width, false), yellow, sc.Colours))
	default:
		lines = append(lines, "")
	}
	return lines
}

func deniedStyle(r Rates) style {
	if r.DeniedShare() > .5 {
		return yellow
	}
	return plain
}

func latency(seconds float64) string {
	if seconds == 0 {
		return "-"
	}
	return durationText(time.Duration(seconds * float64(time.Second)))
}

var nodeColumns = []column{
	{title: "NODE"},
	{title: "STATE", width: 8},
	{title: "DEC/S", width: 6, right: true},
	{title: "DENIED", width: 6, right: true, priority: 2},
	{title: "P99", width: 6, right: true, priority: 3},
	{title: "CPU", width: 5, right: true, priority: 5},
	{title: "MEM", width: 6, right: true, priority: 6},
	{title: "LAG", width: 5, right: true, priority: 1},
	{title: "SILENT", width: 6, right: true, priority: 1},
	{title: "SKEW", width: 6, right: true, priority: 4},
}

var stateStyles = map[string]style{
	client.StateReady: green, client.StateJoining: yellow, client.StateLeaving: yellow, client.StateFailed: red, client.StateLeft: faint,
}

// nodes formats the nodes in at most a third of the screen, and the number of those that do not
// fit.
func (sc *Screen) nodes(s *Snapshot) []string {
	room := max(sc.Height/3, 1)
	shown := s.Nodes
	if len(shown) > room {
		shown = shown[:room]
	}
	var rows [][]field
	for i := range shown {
		rows = append(rows, nodeRow(&shown[i]))
	}
	lines := tableLines(nodeColumns, rows, sc.Width, -1, sc.Colours)
	if more := len(s.Nodes) - len(shown); more > 0 {
		lines = append(lines, paint(cut(fmt.Sprintf("and %d more", more), sc.Width), faint, sc.Colours))
	}
	return lines
}

func nodeRow(n *Node) []field {
	name := printable(n.Name)
	if n.Self {
		name += " *"
	}
	state, st := n.State, stateStyles[n.State]
	if len(n.Degraded) > 0 && n.State == client.StateReady {
		state, st = "degraded", yellow
	}
	measured := func(s string) field {
		if !n.Measured {
			s = "-"
		}
		return field{s, plain}
	}
	other := func(s string, bad bool) field {
		switch {
		case n.Self:
			return field{"-", faint}
		case bad:
			return field{s, yellow}
		}
		return field{s, plain}
	}
	process := func(s string) field { // zero memory means that the metrics were not read
		if n.Memory == 0 {
			s = "-"
		}
		return measured(s)
	}
	ms := func(n int64) string { return durationText(time.Duration(n) * time.Millisecond) }
	return []field{
		{name, plain},
		{state, st},
		measured(compactNumber(n.Allowed + n.Denied)),
		measured(percent(n.DeniedShare())),
		measured(latency(n.P99)),
		process(fmt.Sprintf("%.2f", n.CPU)),
		process(compactNumber(n.Memory)),
		other(compactNumber(float64(n.Lag)), n.Lag > 10_000),
		other(ms(n.Staleness), n.Staleness > 10_000),
		other(ms(n.Skew), n.Skew > 1000 || n.Skew < -1000),
	}
}

var agentColumns = []column{
	ByName:     {title: "AGENT"},
	ByPolicy:   {title: "POLICY", width: 12, priority: 4},
	ByFill:     {title: "IN THE BUCKET", width: 15, priority: 2},
	ByRate:     {title: "TOKENS/S", width: 9, right: true},
	ByDenials:  {title: "DENIED/S", width: 9, right: true, priority: 1},
	ByConsumed: {title: "CONSUMED", width: 9, right: true, priority: 3},
}

func (sc *Screen) agents(s *Snapshot, room int) []string {
	cols := append([]column(nil), agentColumns...)
	cols[sc.Sort].sorted = true
	sc.Selected = min(max(sc.Selected, 0), max(len(s.Agents)-1, 0))
	visible := max(room-1, 1)
	sc.first = min(max(sc.first, sc.Selected-visible+1), sc.Selected)
	end := min(sc.first+visible, len(s.Agents))
	var rows [][]field
	for i := sc.first; i < end; i++ {
		rows = append(rows, agentRow(&s.Agents[i]))
	}
	if len(rows) == 0 {
		return []string{paint(cut("no agent has consumed tokens on this node yet", sc.Width), faint, sc.Colours)}
	}
	return tableLines(cols, rows, sc.Width, sc.Selected-sc.first, sc.Colours)
}

func agentRow(a *Agent) []field {
	share := a.Fill()
	st := green
	switch {
	case share < .1:
		st = red
	case share < .3:
		st = yellow
	}
	denied := field{compactNumber(a.Denials), plain}
	if a.Denials > 0 {
		denied.style = red
	}
	return []field{
		ByName: {printable(a.Name), plain}, ByPolicy: {printable(a.Policy), faint},
		ByFill:     {bar(share, 10) + " " + fit(percent(share), 4, true), st},
		ByRate:     {compactNumber(a.Rate), plain},
		ByDenials:  denied,
		ByConsumed: {compactNumber(float64(a.Consumed)), plain},
	}
}

func (sc *Screen) explanation() []string {
	var out []string
	for _, line := range sc.Explanation {
		out = append(out, wrap(line, sc.Width)...)
	}
	return out
}

// wrap breaks a line at spaces.
func wrap(line string, width int) []string {
	var out []string
	now := ""
	for _, word := range strings.Fields(printable(line)) {
		if now != "" && runewidth.StringWidth(now)+1+runewidth.StringWidth(word) > width {
			out = append(out, now)
			now = "  "
		} else if now != "" {
			now += " "
		}
		now += word
		if runewidth.StringWidth(now) > width {
			now = cut(now, width)
		}
	}
	return append(out, now)
}

func help(width int) []string {
	width = min(width, 76) // for readability
	out := wrap("Nodes: the members from the view of one node (*), with their own metrics if available. "+
		"LAG: rows that a peer has not acknowledged. SILENT: time since the node had all changes of the peer. SKEW: clock difference.", width)
	out = append(out, "")
	out = append(out, wrap("Agents: the busiest agents of the node. TOKENS/S includes the consumption that other nodes have reported; "+
		"DENIED/S counts only denials by this node.", width)...)
	out = append(out, "")
	for _, k := range [][2]string{
		{"↑ ↓ k j", "select an agent"},
		{"PgUp PgDn", "scroll by pages; also Home, End"},
		{"← →", "change the sort column"},
		{"r", "reverse the order"},
		{"enter", "explain the decisions for the agent"},
		{"space", "pause updates"},
		{"q", "quit"},
	} {
		out = append(out, cut("  "+fit(k[0], 11, false)+k[1], width))
	}
	return out
}
