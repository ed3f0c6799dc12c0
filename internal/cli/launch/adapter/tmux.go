package adapter

import (
	"cmp"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// tmux is the adapter of tmux. A server that runs already starts the new windows with its own environment.
type tmux struct{}

func (tmux) inspect(p *Program) {
	socket := filepath.Join(cmp.Or(p.Env["TMUX_TMPDIR"], "/tmp"), "tmux-"+strconv.Itoa(os.Getuid()), cmp.Or(p.value("-L"), "default"))
	if current, _, _ := strings.Cut(p.Env["TMUX"], ","); current != "" && !p.has("-L") {
		socket = current
	}
	if conn, err := net.Dial("unix", cmp.Or(p.value("-S"), socket)); err == nil {
		_ = conn.Close() // Nothing was sent.
		p.warnOfServer("tmux", "start a new server with tmux -L NAME, or use clawd run inside of tmux")
	}
}

func (tmux) prepare(*Program, *run) error { return nil }
