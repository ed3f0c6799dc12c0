package adapter

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"runtime"
	"strconv"
	"strings"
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
	Show(budget terms.Standing, answer *http.Response)
}

// Display returns the display of a program that has one.
func (p *Program) Display() (AnswerDisplay, bool) {
	display, shows := p.adapter.(AnswerDisplay)
	return display, shows
}

// AsksForLimits reports whether a request to ChatGPT is the one from which Codex fills /status.
func AsksForLimits(r *http.Request) bool {
	return r.Method == http.MethodGet && strings.HasSuffix(r.URL.Path, "/backend-api/wham/usage")
}

// Show adds the budget as a limit whose name has the amount, because Codex shows only percentages.
//
// Codex warns of the limit in the headers of a call when little is left. With a provider of the user's own, it also lists that limit
// in /status. With a ChatGPT login, it asks for the list separately.
func (*codex) Show(b terms.Standing, answer *http.Response) {
	s := terms.Status{Budget: b}
	name := "clawd: " + s.Line()
	if AsksForLimits(answer.Request) {
		window := environ.Tree{"used_percent": int(s.UsedPercent()), "limit_window_seconds": 0, "reset_after_seconds": 0, "reset_at": 0}
		if !b.Began.IsZero() {
			window["limit_window_seconds"] = int(b.Resets.Sub(b.Began).Seconds())
			window["reset_after_seconds"] = int(time.Until(b.Resets).Seconds())
			window["reset_at"] = b.Resets.Unix()
		}
		// The limit must not look reached, because a plan may still cover the calls.
		limit := environ.Tree{"allowed": true, "limit_reached": false, "primary_window": window}
		addToList(answer, "additional_rate_limits", environ.Tree{"limit_name": name, "metered_feature": "clawd", "rate_limit": limit})
		return
	}
	const used = "X-Codex-Primary-Used-Percent"
	h := answer.Header
	if h.Get(used) != "" || h.Get("X-Codex-Secondary-Used-Percent") != "" { // A second limit would hide that of the provider.
		return
	}
	h.Set("X-Codex-Limit-Name", name)
	h.Set(used, strconv.FormatFloat(max(s.UsedPercent(), 0.1), 'f', 1, 64)) // Codex takes 0 without a window for no limit.
	if !b.Began.IsZero() {
		h.Set("X-Codex-Primary-Window-Minutes", strconv.Itoa(int(b.Resets.Sub(b.Began).Minutes())))
		h.Set("X-Codex-Primary-Reset-At", strconv.FormatInt(b.Resets.Unix(), 10))
	}
}

// addToList adds an element to a list in the JSON object of an answer. It leaves any other answer as it is.
func addToList(answer *http.Response, member string, element environ.Tree) {
	const maxBytes = 1 << 20
	text, err := io.ReadAll(io.LimitReader(answer.Body, maxBytes))
	var object map[string]any
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	if err == nil && len(text) < maxBytes && answer.StatusCode == http.StatusOK && decoder.Decode(&object) == nil && object != nil {
		list, _ := object[member].([]any)
		object[member] = append(list, element)
		text, _ = json.Marshal(object) // What was decoded has an encoding.
		answer.ContentLength = int64(len(text))
		answer.Header.Set("Content-Length", strconv.Itoa(len(text)))
	}
	answer.Body = struct {
		io.Reader
		io.Closer
	}{io.MultiReader(bytes.NewReader(text), answer.Body), answer.Body}
}
