package memlimit

import (
	"testing"
	"testing/fstest"
)

func TestTheLowestLimitCounts(t *testing.T) {
	const machine, v1, v2 = 8 << 30, "sys/fs/cgroup/memory/", "sys/fs/cgroup/"
	for _, c := range []struct {
		name, groups string
		files        map[string]string
		want         int64
	}{
		{"no control group", "", nil, machine},
		{"a container", "0::/\n", map[string]string{v2 + "memory.max": "268435456\n", v2 + "memory.high": "max\n"}, 256 << 20},
		{"a slice above the service", "0::/a.slice/clawd.service\n", map[string]string{
			v2 + "a.slice/clawd.service/memory.max": "max\n", v2 + "a.slice/memory.max": "1000\n",
		}, 1000},
		{"MemoryHigh", "0::/a\n", map[string]string{v2 + "a/memory.max": "2000\n", v2 + "a/memory.high": "1000\n"}, 1000},
		{"more than the machine has", "0::/\n", map[string]string{v2 + "memory.max": "99999999999\n"}, machine},
		{"version 1", "5:cpu:/x\n4:memory:/a\n0::/\n", map[string]string{v1 + "a/memory.limit_in_bytes": "1000\n"}, 1000},
		{"version 1 with the path of the host", "4:memory:/docker/a\n", map[string]string{v1 + "memory.limit_in_bytes": "1000\n"}, 1000},
		{"version 1 without a limit", "4:memory:/\n", map[string]string{v1 + "memory.limit_in_bytes": "9223372036854771712\n"}, machine},
	} {
		root := fstest.MapFS{"proc/meminfo": {Data: []byte("MemTotal:        8388608 kB\n")}, "proc/self/cgroup": {Data: []byte(c.groups)}}
		for name, text := range c.files {
			root[name] = &fstest.MapFile{Data: []byte(text)}
		}
		if got := read(root); got != c.want {
			t.Errorf("%s: got %d, want %d", c.name, got, c.want)
		}
	}
	if got := read(fstest.MapFS{}); got != 0 {
		t.Errorf("without /proc: %d", got)
	}
}

func TestBoundsFollowTheLimit(t *testing.T) {
	full := Bounds{1_000_000, 32 << 20, 48 << 20, 256 << 20, 0, 256 << 20, 32 << 20}
	for limit, want := range map[int64]Bounds{
		0:         full,
		4 << 30:   full,
		2 << 30:   {1_000_000, 32 << 20, 48 << 20, 256 << 20, 0, 128 << 20, 17 << 20},
		1 << 30:   {419_430, 32 << 20, 48 << 20, 128 << 20, 0, 64 << 20, 6 << 20},
		512 << 20: {83_886, 16 << 20, 48 << 20, 64 << 20, 0, 32 << 20, 1 << 20},
		256 << 20: {41_943, 16 << 20, 32 << 20, 32 << 20, 0, 32 << 20, 1 << 20},
		1:         {20_000, 4 << 20, 8 << 20, 16 << 20, 0, 16 << 20, 1 << 20},
	} {
		if got := full.Within(limit); got != want {
			t.Errorf("%d: got %+v, want %+v", limit, got, want)
		}
	}
}

func TestGoMemLimitLowersTheLimit(t *testing.T) {
	for _, c := range []struct{ limit, heap, want int64 }{
		{8 << 30, 384 << 20, 512 << 20},
		{0, 384 << 20, 512 << 20},
		{256 << 20, 384 << 20, 256 << 20},
		{8 << 30, 3 << 30, 3<<30 + 512<<20},
		{8 << 30, 1<<63 - 1, 8 << 30}, // GOMEMLIMIT=off
	} {
		if got := withHeap(c.limit, c.heap); got != c.want {
			t.Errorf("the limit %d with GOMEMLIMIT=%d is %d, want %d", c.limit, c.heap, got, c.want)
		}
	}
}

func TestOpenHoldsLeaveRoomForTheAgents(t *testing.T) {
	defaults := Bounds{HotAgents: 1_000_000, HoldBytes: 900 << 20}
	for limitMiB, wantMiB := range map[int64]int64{0: 900, 512: 64, 1024: 128, 2048: 562, 3072: 900} {
		if got := defaults.Within(limitMiB<<20).HoldBytes >> 20; got != wantMiB {
			t.Errorf("holds get %d of %d MiB, want %d", got, limitMiB, wantMiB)
		}
	}
}

func TestTheCacheGrowsWithTheMemory(t *testing.T) {
	for limitMiB, wantMiB := range map[int64]int64{0: 0, 512: 0, 2048: 0, 3835: 357, 4096: 409, 65536: 1024} {
		if got := ExtraCacheBytes(limitMiB << 20); got != wantMiB<<20 {
			t.Errorf("the cache gets %d bytes more of %d MiB, want %d MiB", got, limitMiB, wantMiB)
		}
	}
}
