package whole

import (
	"crypto/rand"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/clawd/test/faults"
	"github.com/openclaw/clawd/test/virtual"
)

// volumes has the data directories of this process.
var volumes = faults.MountVolumes()

// document is a large value, which the store keeps apart from its key.
var document = strings.Repeat("1", 20_000)

// fillDisk leaves some free bytes. The node stops writing below 32 MiB.
func (s *site) fillDisk(free int64) {
	s.t.Helper()
	volumes.Fill(s.DataDir, free)
	within(s.t, time.Minute, s.Name+" notices its full disk", func() bool { return s.problem("disk_space") != "" })
}

func (s *site) freeDisk() {
	s.t.Helper()
	volumes.Free(s.DataDir)
	within(s.t, time.Minute, s.Name+" writes again", func() bool { return s.problem("disk_space")+s.problem("flush") == "" })
}

func TestRefusedDeletionsAreStoredOnceTheyFit(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		s := newWorld(t, 0).site("us1").start()
		const documents = 25
		value := make([]byte, 1_000_000)
		_, _ = rand.Read(value) // it never fails
		for i := range documents {
			s.succeeds(fmt.Sprint("PUT /v1/kv/", i), string(value), "Content-Type", "application/octet-stream")
		}
		s.fillDisk(1 << 20)
		pass(3 * time.Minute) // the node gives back all the space that it can
		s.fillDisk(1 << 20)
		for i := range documents {
			if s.succeeds(fmt.Sprint("DELETE /v1/kv/", i), "") {
				t.Fatal("a deletion has used the room for compactions")
			}
		}
		pass(time.Minute)
		s.fillDisk(24 << 20)
		within(t, 3*time.Minute, "the node writes again", func() bool { return s.succeeds("PUT /v1/kv/probe", "1") })
	})
}

func TestARefusedForgetHasNoEffect(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t, 0)
		sites := w.cluster("us1", "us2")
		full, stopped := sites[0], sites[1]
		full.must("PUT /v1/kv/k?replicas=all", "1")
		id := full.member("us2").Node
		stopped.stop()
		full.fillDisk(24 << 20)
		if status, answer := full.call("POST /v1/cluster/forget", `{"member":"us2"}`); status != http.StatusServiceUnavailable {
			t.Errorf("the command answered %d %s", status, answer)
		}
		full.freeDisk()
		pass(time.Second)
		if got := stopped.start().member("us2").Node; got != id {
			t.Error("the member was forgotten")
		}
	})
}
