package shell

import (
	"os/exec"
	"strings"
	"testing"
)

func FuzzAShellReadsTheNameBack(f *testing.F) {
	for _, name := range []string{"ada", "", "o'neil", "$(echo x)", "a b;c", "ci-*", "-x", "~", "zo\u00eb", "a\u202e1'", "\xff\n"} {
		f.Add(name)
	}
	f.Fuzz(func(t *testing.T, name string) {
		name = strings.ReplaceAll(name[:min(len(name), 1024)], "\x00", "")
		want := "[" + name + "][--replace]"
		if strings.HasPrefix(name, "-") {
			want = "[--replace][--][" + name + "]"
		}
		command := Command("printf '[%s]' --replace", name)
		shell := exec.Command("bash", "--restricted", "-c", command)
		shell.Env = []string{"PATH=/nonexistent"}
		if got, err := shell.Output(); err != nil || string(got) != want || strings.ContainsAny(command, "\n\u202e") {
			t.Errorf("%s prints %q: %v", command, got, err)
		}
	})
}
