package adapter

import "strings"

const ollamaHost = "OLLAMA_HOST"

// ollama is the adapter of Ollama's command. One variable tells its clients whom to call, and its
// server where to listen, so the server must not get the address of the run.
type ollama struct{ host string }

func (o *ollama) inspect(p *Program) { o.host = p.Env[ollamaHost] }

func (o *ollama) prepare(p *Program, r *run) error {
	if command := p.command(); command != "serve" && command != "start" {
		return nil
	}
	p.NeedsNoModel = true
	if strings.Contains(o.host, r.wiring.Addr) { // A script of the run starts the server.
		o.host = r.wiring.Own[ollamaHost]
	}
	p.Env[ollamaHost] = o.host
	return nil
}
