package adapter

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/http"
	"runtime"
	"strconv"
	"time"

	"github.com/openclaw/clawd/internal/cli/launch/environ"
	"github.com/openclaw/clawd/internal/cli/launch/terms"
)

// hookSettings has Codex run a command after each turn, and show its message. With a key of OpenAI, Codex shows no limit by name.
//
// Codex asks the user about a hook unless its settings have the hash of that hook, so the run passes the hash of its own. The hooks
// in files stay as they are, but the run's flags would replace hooks in the user's flags. The name of the hook is that on Unix.
func (c *codex) hookSettings(command string) []string {
	if c.flags["hooks"] != nil || runtime.GOOS == "windows" {
		return nil
	}
	const timeoutSeconds = 10
	identity := fmt.Appendf(nil, `{"event_name":"stop","hooks":[{"async":false,"command":%q,"timeout":%d,"type":"command"}]}`, command, timeoutSeconds)
	return []string{
		fmt.Sprintf(`hooks.Stop=[{hooks=[{type="command",command=%q,timeout=%d}]}]`, command, timeoutSeconds),
		fmt.Sprintf(`hooks.state={"/<session-flags>/config.toml:stop:0:0"={trusted_hash="sha256:%x"}}`, sha256.Sum256(identity)),
	}
}

// AnswerDisplay is an adapter whose program shows limits that it finds in answers.
type AnswerDisplay interface {
	// AddToHeader adds the budget to the header of the answer to a call.
	AddToHeader(s terms.Status, h http.Header)
	// AddToLimits adds the budget to the list of the limits of a login.
	AddToLimits(s terms.Status, list []byte) []byte
}

// Display returns the display of a program that has one.
func (p *Program) Display() (AnswerDisplay, bool) {
	display, shows := p.adapter.(AnswerDisplay)
	return display, shows
}

// limitName has the amount, because Codex shows only percentages.
func limitName(s terms.Status) string { return "clawd: " + s.Line() }

// AddToLimits fills /status for a ChatGPT login.
func (*codex) AddToLimits(s terms.Status, list []byte) []byte {
	const member = "additional_rate_limits"
	var object map[string]any
	decoder := json.NewDecoder(bytes.NewReader(list))
	decoder.UseNumber()
	if decoder.Decode(&object) != nil || object == nil {
		return list
	}
	b := s.Budget
	window := environ.Tree{"used_percent": int(s.UsedPercent()), "limit_window_seconds": 0, "reset_after_seconds": 0, "reset_at": 0}
	if !b.Began.IsZero() {
		window["limit_window_seconds"] = int(b.Resets.Sub(b.Began).Seconds())
		window["reset_after_seconds"] = int(time.Until(b.Resets).Seconds())
		window["reset_at"] = b.Resets.Unix()
	}
	// The limit must not look reached, because a plan may still cover the calls.
	limit := environ.Tree{"allowed": true, "limit_reached": false, "primary_window": window}
	others, _ := object[member].([]any)
	object[member] = append(others, environ.Tree{"limit_name": limitName(s), "metered_feature": "clawd", "rate_limit": limit})
	list, _ = json.Marshal(object) // What was decoded has an encoding.
	return list
}

// AddToHeader makes Codex warn when little is left. With a provider of the user's own, Codex also
// lists the limit in /status.
func (*codex) AddToHeader(s terms.Status, h http.Header) {
	const used = "X-Codex-Primary-Used-Percent"
	b := s.Budget
	if h.Get(used) != "" || h.Get("X-Codex-Secondary-Used-Percent") != "" { // A second limit would hide the provider's limit.
		return
	}
	h.Set("X-Codex-Limit-Name", limitName(s))
	h.Set(used, strconv.FormatFloat(max(s.UsedPercent(), 0.1), 'f', 1, 64)) // Codex takes 0 without a window for no limit.
	if !b.Began.IsZero() {
		h.Set("X-Codex-Primary-Window-Minutes", strconv.Itoa(int(b.Resets.Sub(b.Began).Minutes())))
		h.Set("X-Codex-Primary-Reset-At", strconv.FormatInt(b.Resets.Unix(), 10))
	}
}
