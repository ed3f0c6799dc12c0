//go:build linux || darwin

package proc

import (
	"crypto/rand"
	"errors"
	"io"
	"os/exec"
	"syscall"
	"testing"
)

func TestShellScriptInTheBackgroundSurvives(t *testing.T) {
	mark := rand.Text()
	terminal := exec.Command("sh", "-c", `exec 3<&0; (MARK=$0$1 bash -c 'echo; read -r line' <&3 &); echo; cat`, mark[:9], mark[9:])
	terminal.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	in, inErr := terminal.StdinPipe()
	out, outErr := terminal.StdoutPipe()
	if err := errors.Join(inErr, outErr, terminal.Start()); err != nil {
		t.Fatal(err)
	}
	family := NewFamily(terminal.Process.Pid, mark)
	_, err := io.ReadFull(out, make([]byte, 2)) // The script has begun, and its parent has ended.
	if family.AwaitStragglers(t.Context()) == 0 {
		t.Error("the script is not found")
	}
	if err := errors.Join(err, in.Close(), terminal.Wait()); err != nil {
		t.Error(err)
	}
}
