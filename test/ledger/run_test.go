//go:build system

package ledger

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/openclaw/clawd/client"
)

// callsVariable makes the test binary a program that calls a model as often as the variable says.
const callsVariable = "LEDGER_MODEL_CALLS"

// callModel is that program. It returns its exit code.
func callModel(count string) int {
	total, _ := strconv.ParseInt(count, 10, 64)
	var begun, failed atomic.Int64
	var callers sync.WaitGroup
	for range 16 {
		callers.Go(func() {
			for begun.Add(1) <= total {
				if err := callOnce(); err != nil {
					fmt.Fprintln(os.Stderr, err)
					failed.Store(1)
					return
				}
			}
		})
	}
	callers.Wait()
	return int(failed.Load())
}

var keepAlive = &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 16}}

func callOnce() error {
	body := strings.NewReader(`{"model":"gpt-4o","max_tokens":1000,"messages":[]}`)
	request, err := http.NewRequestWithContext(context.Background(), http.MethodPost, os.Getenv("OPENAI_BASE_URL")+"/chat/completions", body)
	if err != nil {
		return err
	}
	request.Header.Set("Authorization", "Bearer "+os.Getenv("OPENAI_API_KEY"))
	request.Header.Set("Content-Type", "application/json")
	response, err := keepAlive.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	answer, err := io.ReadAll(response.Body)
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s", response.Status, answer)
	}
	return err
}

// Each run starts and stops the node that keeps its budget. Release 0.4.0 forgot a part of a first job of 4,300 calls or more.
func TestRunsRememberWhatTheProviderHasBilled(t *testing.T) {
	t.Parallel()
	jobs := []int{500, 0, 20}
	if !testing.Short() {
		jobs[0] = 6500
		random := rand.New(rand.NewPCG(*seed, 1))
		for range *starts / 50 {
			jobs = append(jobs, random.IntN([]int{10, 1000, 8000}[random.IntN(3)]))
		}
	}
	var cents atomic.Int64
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		cents.Add(1)
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprint(w, `{"model":"gpt-4o","usage":{"prompt_tokens":40,"completion_tokens":990}}`)
	}))
	defer provider.Close()
	program, err := os.Executable()
	must(t, err)
	dir := t.TempDir()
	state := "XDG_STATE_HOME=" + dir

	for i, calls := range jobs {
		environment := []string{state, "OPENAI_BASE_URL=" + provider.URL + "/v1", "OPENAI_API_KEY=made-up", fmt.Sprint(callsVariable, "=", calls)}
		command(t, environment, "run", "--budget", "10000/month", "--agent", "job", "--", program)

		var bill client.Statement
		from := time.Now().AddDate(0, 0, -2).Format(time.DateOnly)
		must(t, json.Unmarshal(command(t, []string{state}, "usage", "job", "--addr", "run", "--from", from, "-o", "json"), &bill))
		const cent = 10_000_000
		if want := client.Money(cents.Load() * cent); bill.Total != want {
			t.Fatalf("after job %d with %d calls, the bill is %v, want %v", i, calls, bill.Total, want)
		}
		// The bills of the large jobs take more.
		if size := diskUsage(t, dir); cents.Load() < 1000 && size > 10_000_000 {
			t.Errorf("after job %d, the state takes %d bytes", i, size)
		}
	}
}

// diskUsage includes the space that files have reserved beyond their ends.
func diskUsage(t *testing.T, dir string) int {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), "du", "-sk", dir).Output()
	must(t, err)
	kibibytes, err := strconv.Atoi(strings.Fields(string(out))[0])
	must(t, err)
	return kibibytes << 10
}
