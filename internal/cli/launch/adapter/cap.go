package adapter

// NoticesOfCap returns what a user must know before every start of the program is capped.
func (p *Program) NoticesOfCap(hasPlan bool) []string {
	p.adapter.inspect(p)
	if p.Name == "claude" {
		p.Notify(claudeBackground)
	}
	if p.NeedsPlan() && !hasPlan {
		p.warn("Codex has a ChatGPT login, which budgets alone do not limit: run clawd cap codex --plan 100%%")
	}
	return p.Notices
}

// NeedsPlan reports a login whose calls a run sees only under a plan.
func (p *Program) NeedsPlan() bool { return p.Name == "codex" && hasChatGPTLogin(p) }
