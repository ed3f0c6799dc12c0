//go:build system

package e2e

import (
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/clawd/test/cluster"
	"github.com/openclaw/clawd/test/process"
)

// payer is what an administrator believes about a team or a person. Amounts are whole dollars.
type payer struct {
	team                                string
	limit, toppedUp, spent              int
	stopped, suspended, banned, keyless bool
}

// office is a real gateway beside those beliefs.
type office struct {
	t            *testing.T
	bin, dir     string
	env, history []string
	gateway      string
	payers       map[string]*payer
}

var (
	officePeople = []string{"ada", "bob", "cy"}
	officeTeams  = []string{"red", "blue"}
	keyInText    = regexp.MustCompile(`ock_[\w-]{50,}`)
)

func newOffice(t *testing.T) *office {
	o := &office{t: t, dir: t.TempDir(), payers: map[string]*payer{
		"red": {limit: 20}, "blue": {limit: 20}, "ada": {team: "red", limit: 10}, "bob": {team: "red", limit: 10}, "cy": {team: "blue", limit: 10},
	}}
	// An error of the provider costs nothing, so a call that probes the limits does not change them.
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusTeapot) }))
	t.Cleanup(provider.Close)
	var err error
	o.bin, err = cluster.Binary()
	o.check(err)
	o.gateway, err = process.FreeAddr()
	o.check(err)
	nodes := cluster.New(o.bin, o.dir, "--gateway", "--sidecar-addr", o.gateway, "--sidecar-model", "openai="+provider.URL,
		"--sidecar-credential", "openai=file:"+o.write("openai.key", "sk-example"), "--sidecar-contact", "the IT desk",
		"--advertise-sidecar", "http://"+o.gateway)
	t.Cleanup(func() { o.check(nodes.Close()) })
	n, err := nodes.Add("a")
	o.check(err)
	o.check(n.Start(t.Context()))
	o.env = append(os.Environ(), "CLAWD_ADDR=http://"+n.HTTP)
	o.env = append(o.env, "OPENCLAW_API_KEY="+keyInText.FindString(o.run("key create --role admin")))
	o.write("people.csv", "Person,Team,Budget,Team budget\nada,red,10,20\nbob,red,10,\ncy,blue,10,20\n")
	o.run("team import people.csv --key-dir . --yes")
	o.run("price set dollar --input-per-million 1 --from 2020-01-01T00:00:00Z")
	return o
}

func (o *office) check(err error) {
	o.t.Helper()
	if err != nil {
		o.t.Fatalf("%v, after:\n%s", err, strings.Join(o.history, ""))
	}
}

func (o *office) write(name, text string) string {
	path := filepath.Join(o.dir, name)
	o.check(os.WriteFile(path, []byte(text), 0o600))
	return path
}

func (o *office) run(format string, args ...any) string {
	line := fmt.Sprintf(format, args...)
	cmd := exec.CommandContext(o.t.Context(), o.bin, strings.Fields(line)...)
	cmd.Dir = o.dir
	cmd.Env = o.env
	out, err := cmd.CombinedOutput()
	o.history = append(o.history, fmt.Sprintf("$ clawd %s\n%s", line, out))
	o.check(err)
	return string(out)
}

func (o *office) keyOf(person string) string {
	file, err := os.ReadFile(filepath.Join(o.dir, person+".env"))
	o.check(err)
	return string(keyInText.Find(file))
}

func (o *office) call(key string) (status int, answer string) {
	body := strings.NewReader(`{"model":"gpt-5","messages":[{"role":"user","content":"Hi"}],"max_completion_tokens":9}`)
	req, err := http.NewRequestWithContext(o.t.Context(), http.MethodPost, "http://"+o.gateway+"/openai/v1/chat/completions", body)
	o.check(err)
	req.Header.Set("Authorization", "Bearer "+key)
	resp, err := http.DefaultClient.Do(req)
	o.check(err)
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	o.check(err)
	return resp.StatusCode, string(text)
}

// isBlocked reports whether a stop or a budget denies all calls of a team or a person.
func (o *office) isBlocked(name string) bool {
	p := o.payers[name]
	return p != nil && (p.stopped || p.suspended || p.spent >= p.limit+p.toppedUp || o.isBlocked(p.team))
}

func (o *office) checkCalls() {
	for _, name := range officePeople {
		p := o.payers[name]
		status, answer := o.call(o.keyOf(name))
		denied := o.isBlocked(name) || p.keyless || p.banned || o.payers[p.team].banned
		leadsOn := strings.Contains(answer, o.gateway+"/ui/ (contact: the IT desk)")
		if denied == (status == http.StatusTeapot) || denied && !p.keyless && !leadsOn {
			o.check(fmt.Errorf("%s %+v in %+v gets %d %s", name, p, o.payers[p.team], status, answer))
		}
	}
}

// help gives an order that should let somebody call. Its output must say if they still cannot.
func (o *office) help(name, format string, args ...any) string {
	said := o.run(format, args...)
	if warns := strings.Contains(said, "stay denied"); warns != o.isBlocked(name) {
		o.check(fmt.Errorf("the output warns: %v, but %s is %+v", warns, name, o.payers[name]))
	}
	return said
}

// orders returns the writing commands, about one team or person, and about one person.
func (o *office) orders(name, person string, r *rand.Rand) map[string]func() {
	p, member := o.payers[name], o.payers[person]
	return map[string]func(){
		"spend": func() {
			o.write("usage.json", fmt.Sprintf(`{"event_id":"%d","agent":%q,"model":"dollar","input_tokens":15000000}`, len(o.history), person))
			o.run("usage import usage.json --consume --at %s", time.Now().Format(time.RFC3339Nano))
			member.spent += 15
			o.payers[member.team].spent += 15
		},
		"top up": func() {
			p.toppedUp += 5
			o.help(name, "budget top-up %s 5", name)
		},
		"reset": func() {
			hadTopUp := p.toppedUp > 0
			p.spent = 0
			p.toppedUp = 0
			if said := o.help(name, "budget reset %s --yes", name); strings.Contains(said, "top-up") != hadTopUp {
				o.check(fmt.Errorf("the reset ends a top-up: %v", hadTopUp))
			}
		},
		"raise": func() {
			p.limit += 5
			o.help(name, "team set %s --budget %d/month --yes", name, p.limit)
		},
		"lower": func() {
			p.limit = 5
			o.run("team set %s --budget 5/month --yes", name)
		},
		"dry run": func() { o.run("team set %s --budget 0/month --dry-run", name) },
		"stop": func() {
			p.stopped = true
			o.run("agents stop %s", name)
			o.checkCalls()
			o.run("agents stop %s", person)
			member.stopped = false
			member.suspended = false
			o.help(person, "agents resume %s", person)
			if p.stopped {
				p.stopped = false
				p.suspended = false
				o.help(name, "agents resume %s", name)
			}
		},
		"ban": func() {
			pattern := []string{"!gpt-5*", "!pt-5", "all", "gpt-5"}[r.IntN(4)]
			said := o.run("team set %s --models %s --yes", name, pattern)
			p.banned = pattern[0] == '!' && !strings.Contains(said, "matches no known model")
			o.checkCalls()
			p.banned = false
			o.run("team set %s --models all --yes", name)
		},
		"move": func() {
			member.team = officeTeams[r.IntN(2)]
			o.run("team move %s %s --yes", person, member.team)
		},
		"rename": func() {
			o.run("team rename %s other --yes", member.team)
			o.checkCalls()
			o.run("team rename other %s --yes", member.team)
		},
		"import": func() {
			rows := "Person,Team,accountEnabled\n"
			for _, who := range officePeople {
				o.payers[who].suspended = who == name
				rows += fmt.Sprintf("%s,%s,%v\n", who, o.payers[who].team, who != name)
			}
			o.write("people.csv", rows)
			o.run("team import people.csv --prune --no-key --yes")
		},
		"revoke and replace": func() {
			member.keyless = true
			o.run("key revoke %s", o.keyOf(person))
			o.checkCalls()
			member.keyless = false
			o.run("team key %s --replace --key-dir . --yes", person)
		},
	}
}

func TestTheNextCallsChangeAsEachOrderSays(t *testing.T) {
	t.Parallel()
	rounds := 40
	if testing.Short() {
		rounds = 4
	}
	o, r := newOffice(t), rand.New(rand.NewPCG(1, 1))
	names := slices.Concat(officePeople, officeTeams)
	kinds := slices.Sorted(maps.Keys(o.orders("", "", r)))
	for range rounds {
		for _, i := range r.Perm(len(kinds)) {
			o.orders(names[r.IntN(len(names))], names[r.IntN(len(officePeople))], r)[kinds[i]]()
			o.checkCalls()
		}
	}
	o.run("team remove ada --yes")
	o.payers["ada"].keyless = true
	o.checkCalls()
}

func TestPeopleNeedOnlyTheirKeyFiles(t *testing.T) {
	t.Parallel()
	o := newOffice(t)
	o.write("lead.env", o.run("team key ada --lead"))
	for _, c := range [][3]string{
		{"lead", "team set bob --budget 7/month", `set +bob`},
		{"lead", "team key bob --replace --key-dir . --yes", `wrote 1 key file`},
		{"lead", "team show red", `bob +1 .* \$7.00/month`},
		{"lead", "team set red --budget 99/month", `forbidden: the key of a lead only shows the team`},
		{"bob", "statusline", `^bob \$7.00 of \$7.00 left\n$`},
	} {
		cmd := exec.CommandContext(t.Context(), "sh", "-c", `. ./`+c[0]+`.env && "$0" `+c[1], o.bin)
		cmd.Dir = o.dir
		cmd.Env = []string{"HOME=" + o.dir}
		if out, _ := cmd.CombinedOutput(); !regexp.MustCompile(c[2]).Match(out) {
			t.Errorf("%s as %s:\n%s", c[1], c[0], out)
		}
	}
}
