//go:build system && root

package e2e

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/clawd/test/cluster"
	"github.com/openclaw/clawd/test/process"
)

// Control groups cannot be created everywhere. The node therefore gets a mount namespace with the files of one, and the test
// compares the peak of its resident memory with the limit.
func TestAMillionAgentsFitIntoASmallControlGroup(t *testing.T) {
	t.Parallel()
	const limit, agents, batch = 256 << 20, 1_000_000, 1000
	bin, err := cluster.Binary()
	must(t, err)
	wrapper := filepath.Join(t.TempDir(), "clawd")
	script := fmt.Sprintf(`set -e
mount -t tmpfs none /sys/fs/cgroup
mkdir /sys/fs/cgroup/memory
echo %d | tee /sys/fs/cgroup/memory.max >/sys/fs/cgroup/memory/memory.limit_in_bytes
exec %q "$@"`, limit, bin)
	must(t, process.WriteFile(wrapper, []byte("#!/bin/sh\nexec unshare --mount --propagation private sh -c '"+script+"' sh \"$@\"\n"), 0o700))
	n := add(t, newCluster(t), "a")
	n.SetBinary(wrapper)
	must(t, n.Start(within(t, patience)))

	ctx := within(t, 10*time.Minute)
	for first := 0; first < agents; first += batch {
		checks := make([]string, batch)
		for i := range checks {
			checks[i] = fmt.Sprintf(`{"agent":"agent-%d","tokens":1}`, first+i)
		}
		body := `{"checks":[` + strings.Join(checks, ",") + "]}"
		must(t, cluster.Until(ctx, func(context.Context) error { // 503 asks to wait for the disk
			resp, err := http.Post("http://"+n.HTTP+"/v1/consume", "application/json", strings.NewReader(body))
			must(t, err)
			defer resp.Body.Close()
			if _, err := io.Copy(io.Discard, resp.Body); err != nil || resp.StatusCode != http.StatusOK {
				return errors.Join(err, errors.New(resp.Status))
			}
			return nil
		}))
	}
	for _, agent := range []string{"agent-0", "agent-999999"} {
		if got, err := n.Consumed(ctx, agent); err != nil || got < 1 {
			t.Errorf("%s has consumed %d, %v", agent, got, err)
		}
	}
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", n.Process().PID()))
	must(t, err)
	peak, err := strconv.Atoi(string(regexp.MustCompile(`VmHWM:\s*(\d+) kB`).FindSubmatch(status)[1]))
	t.Logf("peak: %d MiB", peak>>10)
	if err != nil || peak<<10 >= limit {
		t.Errorf("the peak is %d MiB, %v; want less than %d", peak>>10, err, limit>>20)
	}
}
