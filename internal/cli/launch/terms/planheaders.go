package terms

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"math"
	"net/http"
	"strconv"
	"strings"
	"time"
)

// No vendor documents the headers in this file. Their names come from the vendors' own clients.

// Window is a period in which a subscription limits the use of an account, or of some models.
type Window struct {
	// Name is its length, such as 5h or 7d.
	Name string `json:"name"`
	// Used is a percentage.
	Used   float64   `json:"used_percent"`
	Resets time.Time `json:"resets"`
	// Seen is when the provider has told Used. Releases up to 0.5.0 do not store it.
	Seen time.Time `json:"seen,omitzero"`
}

// scopes has the windows that limit only the models with a word in their names.
var scopes = map[string]string{"7d_oi": "fable"}

func (w *Window) limits(model string) bool {
	return strings.Contains(strings.ToLower(model), scopes[w.Name])
}

// Title names the window for a user.
func (w *Window) Title() string {
	length, _, isScoped := strings.Cut(w.Name, "_")
	if isScoped {
		return length + " " + scopes[w.Name] + " window"
	}
	return length + " window"
}

// Reading is what an answer tells about a subscription.
type Reading struct {
	Windows []Window
	Paid    bool
	// Guessed reports that paid rests on a full window, because the provider marks no paid call.
	Guessed bool
}

// Covered reports whether the subscription pays for a successful call.
func (r Reading) Covered() bool { return len(r.Windows) > 0 && !r.Paid }

// ReadPlanHeaders reads the headers of an answer that has arrived at the time now.
func ReadPlanHeaders(h http.Header, now time.Time) Reading {
	const anthropic = "Anthropic-Ratelimit-Unified-"
	var r Reading
	for _, name := range []string{"5h", "7d", "7d_oi"} {
		if used, ok := readNumber(h, anthropic+name+"-Utilization"); ok {
			percent := math.Round(used*1e6) / 1e4 // 0.57 times 100 is less than 57.
			r.Windows = append(r.Windows, Window{name, percent, readReset(h, anthropic+name+"-Reset", now), now})
		}
	}
	overageServes := h.Get(anthropic+"Status") == "rejected" && strings.HasPrefix(h.Get(anthropic+"Overage-Status"), "allowed")
	r.Paid = overageServes || h.Get(anthropic+"Overage-In-Use") == "true"

	for _, prefix := range []string{"X-Codex-Primary-", "X-Codex-Secondary-"} {
		used, ok := readNumber(h, prefix+"Used-Percent")
		minutes, _ := readNumber(h, prefix+"Window-Minutes")
		if !ok || minutes == 0 { // The provider sends zeros for a window that the plan does not have.
			continue
		}
		r.Windows = append(r.Windows, Window{windowName(int(minutes)), used, readReset(h, prefix+"Reset-At", now), now})
		if used >= WholePlan {
			r.Paid, r.Guessed = true, true
		}
	}
	return r
}

func readNumber(h http.Header, name string) (float64, bool) {
	const most = 1e12
	n, err := strconv.ParseFloat(h.Get(name), 64)
	if err != nil || math.IsNaN(n) || n < 0 || n > most {
		return 0, false
	}
	return n, true
}

// longestWindow bounds the time for which a reading can stop calls.
const longestWindow = 32 * 24 * time.Hour

func readReset(h http.Header, name string, now time.Time) time.Time {
	seconds, _ := readNumber(h, name)
	return plausibleReset(time.Unix(int64(seconds), 0), now)
}

// plausibleReset returns the end of a window, or the time of the next probe if that end is absurd.
func plausibleReset(reset, now time.Time) time.Time {
	if reset.After(now) && reset.Before(now.Add(longestWindow)) {
		return reset
	}
	return now.Add(probePause)
}

func windowName(minutes int) string {
	const hour, day = 60, 24 * 60
	switch {
	case minutes%day == 0:
		return fmt.Sprintf("%dd", minutes/day)
	case minutes%hour == 0:
		return fmt.Sprintf("%dh", minutes/hour)
	}
	return fmt.Sprintf("%dm", minutes)
}

// Login is the credential of a call.
type Login struct {
	// ID tells accounts apart, and does not reveal the credential.
	ID string
	// MayHavePlan reports that subscriptions have credentials of this kind. Paid accounts have them, too.
	MayHavePlan bool
}

// LoginOf identifies the account that sends a request.
func LoginOf(h http.Header) Login {
	credential := h.Get("Authorization") + "\n" + h.Get("X-Api-Key")
	mayHavePlan := strings.HasPrefix(credential, "Bearer sk-ant-oat")
	if account := h.Get("Chatgpt-Account-Id"); account != "" { // It outlasts the token.
		credential, mayHavePlan = account, true
	}
	sum := sha256.Sum256([]byte(credential))
	return Login{ID: hex.EncodeToString(sum[:16]), MayHavePlan: mayHavePlan}
}
