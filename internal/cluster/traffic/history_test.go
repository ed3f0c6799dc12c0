package traffic

import (
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/openclaw/clawd/crdt"
)

var monday = time.Date(2027, 1, 4, 0, 0, 0, 0, time.UTC)

func at(after time.Duration) crdt.Instant { return crdt.Instant{Wall: monday.Add(after).UnixMilli()} }

func policy(name string) *Series { return &Series{Tenant: "t", Kind: Policy, Name: name} }

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func ask(t testing.TB, h *History, from, to, step time.Duration) *Answer {
	t.Helper()
	a, err := h.Query(&Query{Tenant: "t", From: monday.Add(from).Unix(), To: monday.Add(to).Unix(), Step: int64(step.Seconds())})
	must(t, err)
	return a
}

func totalOf(a *Answer) (sum Counts) {
	for i := range a.Steps {
		sum.Add(&a.Steps[i])
	}
	return sum
}

func filesOf(t *testing.T, dir, extension string) []string {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(dir, "*"+extension))
	must(t, err)
	return files
}

// Calls, pauses, restarts and crashes are drawn, and each answer is compared with a list of all calls.
func TestTheHistoryEqualsTheCalls(t *testing.T) {
	type call struct {
		at     time.Duration
		series Series
		counts Counts
	}
	for seed := range uint64(3) {
		r, dir := rand.New(rand.NewPCG(seed, 1)), t.TempDir()
		h := New(dir, at(0).Wall)
		var calls []call
		var now time.Duration
		for range 150 {
			now += []time.Duration{0, time.Second, 7 * time.Second, 31 * time.Second, 50 * time.Minute}[r.IntN(5)]
			c := call{now, Series{
				Tenant: []string{"t", "u"}[r.IntN(2)], Kind: []Kind{Policy, Inline}[r.IntN(2)], Name: fmt.Sprint("p", r.IntN(3)), Pool: []string{"", "gpu"}[r.IntN(2)],
			}, Counts{r.Uint64N(3), 1 + r.Uint64N(3), r.Uint64N(1 << 40), r.Uint64N(9), r.Uint64N(9)}}
			h.Add(at(now).Wall, &c.series, &c.counts)
			calls = append(calls, c)
			switch r.IntN(20) {
			case 0:
				must(t, h.Close())
				h = New(dir, at(now).Wall)
			case 1: // A crash, in the slot after the last call.
				now += Slot
				must(t, h.Save(at(now)))
				h = New(dir, at(now).Wall)
			default:
				must(t, h.Save(at(now)))
			}
		}
		for _, q := range []Query{{Step: 60}, {Step: 3600}, {Step: 600, Pool: "gpu"}, {Step: 7200, Kind: Inline, Name: "p1"}} {
			q.Tenant, q.From, q.To = "t", monday.Add(2*time.Hour).Unix(), monday.Add(40*time.Hour).Unix()
			steps, rows := make([]Counts, (q.To-q.From)/q.Step), make(map[Row]Counts)
			for _, c := range calls {
				second, s := monday.Add(c.at).Unix(), c.series
				isFiltered := q.Pool != "" && s.Pool != "gpu" || q.Kind != 0 && (s.Kind != Inline || s.Name != "p1")
				if s.Tenant == "t" && second >= q.From && second < q.To && !isFiltered {
					steps[(second-q.From)/q.Step].Add(&c.counts)
					c.counts.Add(new(rows[Row{Kind: s.Kind, Name: s.Name}]))
					rows[Row{Kind: s.Kind, Name: s.Name}] = c.counts
				}
			}
			a, err := h.Query(&q)
			must(t, err)
			if !slices.Equal(a.Steps, steps) || a.IsIncomplete || len(a.Rows) != len(rows) || len(rows) == 0 {
				t.Fatalf("seed %d, %+v: the answer has %+v in %d rows, want %d rows", seed, q, totalOf(a), len(a.Rows), len(rows))
			}
			for _, row := range a.Rows {
				if want := rows[Row{Kind: row.Kind, Name: row.Name}]; row.Counts != want {
					t.Errorf("seed %d, %+v: the row is %+v, want %+v", seed, q, row, want)
				}
			}
		}
	}
}

func TestACrashLosesOnlyTheRunningSlotWhereverTheFileEnds(t *testing.T) {
	dir := t.TempDir()
	h := New(dir, at(0).Wall)
	for second := range time.Duration(100) {
		h.Add(at(second*time.Second).Wall, policy("p"), &Counts{Allowed: 1})
		must(t, h.Save(at(second*time.Second)))
	}
	file := filesOf(t, dir, slotsExtension)[0]
	whole, err := os.ReadFile(file)
	must(t, err)
	var seen []uint64
	for length := range len(whole) + 1 {
		must(t, os.WriteFile(file, whole[:length], 0o600))
		a := ask(t, New(dir, at(time.Hour).Wall), 0, time.Hour, time.Hour)
		if a.IsIncomplete {
			t.Fatalf("a file of %d bytes counts as damaged", length)
		}
		seen = append(seen, totalOf(a).Allowed)
	}
	if seen = slices.Compact(seen); !slices.Equal(seen, []uint64{0, 30, 60, 90}) {
		t.Errorf("the files have %v of 100 calls", seen)
	}
}

func TestDamageIsReported(t *testing.T) {
	for extension, step := range map[string]time.Duration{slotsExtension: time.Minute, sumsExtension: time.Hour} {
		dir := t.TempDir()
		h := New(dir, at(0).Wall)
		h.Add(at(0).Wall, policy("p"), &Counts{Allowed: 1})
		h.Add(at(time.Minute).Wall, policy("p"), &Counts{Allowed: 1})
		must(t, h.Close())
		file := filesOf(t, dir, extension)[0]
		content, err := os.ReadFile(file)
		must(t, err)
		content[headerBytes+3]++
		must(t, os.WriteFile(file, content, 0o600))
		if !ask(t, h, 0, time.Hour, step).IsIncomplete {
			t.Errorf("a damaged %s file gives a complete answer", extension)
		}
	}
}

func TestSlotsLastTwoDaysAndSumsThirty(t *testing.T) {
	const day = 24 * time.Hour
	dir := t.TempDir()
	h := New(dir, at(0).Wall)
	h.Add(at(10*time.Minute).Wall, policy("p"), &Counts{Denied: 7})
	must(t, h.Save(at(11*time.Minute)))
	h = New(dir, at(day).Wall) // The crash has left no sums.
	for _, c := range []struct {
		now         crdt.Instant
		slots, sums int
	}{
		{at(2 * day), 1, 1},
		{crdt.Instant{Wall: at(400 * day).Wall, Unproven: 398 * 86400}, 1, 1}, // The clock has jumped.
		{at(2*day + time.Hour), 0, 1},
		{at(30 * day), 0, 1},
		{at(30*day + time.Hour), 0, 0},
	} {
		must(t, h.Save(c.now))
		slots, sums, denied := filesOf(t, dir, slotsExtension), filesOf(t, dir, sumsExtension), totalOf(ask(t, h, 0, day, time.Hour)).Denied
		if len(slots) != c.slots || len(sums) != c.sums || denied != uint64(7*c.sums) {
			t.Errorf("at %v, there are %v and %v, with %d denials", time.UnixMilli(c.now.Wall).UTC(), slots, sums, denied)
		}
	}
}

func TestAClockThatIsSetBackLosesNothing(t *testing.T) {
	h := New(t.TempDir(), at(0).Wall)
	for _, minute := range []time.Duration{90, 89, 20, 21, 90} {
		h.Add(at(minute*time.Minute).Wall, policy("p"), &Counts{Allowed: 1})
		must(t, h.Save(at(minute*time.Minute)))
	}
	if a := ask(t, h, 0, 2*time.Hour, time.Hour); a.Steps[0].Allowed != 2 || a.Steps[1].Allowed != 3 {
		t.Errorf("the hours have %+v", a.Steps)
	}
}

func TestCountsWaitInMemoryWhileTheDiskFails(t *testing.T) {
	dir := filepath.Join(t.TempDir(), DirName)
	must(t, os.WriteFile(dir, nil, 0o600)) // in the way of the directory
	h := New(dir, at(0).Wall)
	for hour := range time.Duration(maxUnsaved + 2) {
		h.Add(at(hour*time.Hour).Wall, policy("p"), &Counts{Allowed: 1})
		if h.Save(at(hour*time.Hour+time.Minute)) == nil {
			t.Fatal("Save reports no error")
		}
	}
	must(t, os.Remove(dir))
	must(t, h.Save(at(maxUnsaved*time.Hour+62*time.Minute)))
	if a := ask(t, h, 0, 24*time.Hour, time.Hour); totalOf(a).Allowed != maxUnsaved+1 || !a.IsIncomplete {
		t.Errorf("with the lost hour, the answer has %+v, and incomplete is %v", totalOf(a), a.IsIncomplete)
	}
	if a := ask(t, New(dir, 0), time.Hour, 24*time.Hour, time.Hour); totalOf(a).Allowed != maxUnsaved+1 {
		t.Errorf("the disk has %+v", totalOf(a))
	}
}

func TestFloodsOfNamesLeaveRoomForOthersAndStillCount(t *testing.T) {
	h := New(t.TempDir(), at(0).Wall)
	one := &Counts{Allowed: 1}
	for i := range 10_000 {
		h.Add(at(0).Wall, &Series{Tenant: "greedy", Kind: Policy, Name: fmt.Sprint(i)}, one)
	}
	for i := range 10_000 {
		h.Add(at(0).Wall, &Series{Tenant: "t", Kind: Inline, Name: fmt.Sprint(i)}, one)
	}
	h.Add(at(0).Wall, policy("late"), &Counts{Denied: 1})
	a := ask(t, h, 0, time.Hour, time.Hour)
	if len(h.running.series) != maxSeries/2+maxInlineSeries+3 || totalOf(a).Allowed != 10_000 {
		t.Errorf("%d series have %+v", len(h.running.series), totalOf(a))
	}
	a.KeepRows(1)
	if want := []Row{{Policy, "late", Counts{Denied: 1}}, {Other, "", Counts{Allowed: 10_000}}}; !slices.Equal(a.Rows, want) {
		t.Errorf("the rows are %+v", a.Rows)
	}
}

func TestTheFormatOfAFrame(t *testing.T) {
	frame := appendFrame(nil, 300, []Series{{"t", Policy, "a", ""}, {"t", Inline, "b", "gpu"}}, []Counts{{}, {1, 2, 3, 4, 300}})
	const want = "1a000000" + "3b1faba7" + "01" + "ac02" + "02" + "0174" + "027061" + "00" + "0174" + "026962" + "03677075" + "01" + "01020304ac02"
	if got := hex.EncodeToString(frame); got != want {
		t.Errorf("the frame is %s, want %s", got, want)
	}
}

func FuzzAFrame(f *testing.F) {
	f.Add(appendFrame(nil, 60, []Series{*policy("p")}, []Counts{{Allowed: 1}})[headerBytes:])
	f.Fuzz(func(t *testing.T, body []byte) {
		frame := binary.LittleEndian.AppendUint32(nil, uint32(len(body)))
		frame = append(binary.LittleEndian.AppendUint32(frame, crc32.Checksum(body, castagnoli)), body...)
		a := &Answer{Steps: make([]Counts, 2)}
		c := collector{query: &Query{Tenant: "t", To: 120, Step: 60}, answer: a, rowOfLabel: make(map[string]int)}
		_ = c.read(frame, body)
		var ofRows Counts
		for i := range a.Rows {
			ofRows.Add(&a.Rows[i].Counts)
		}
		if ofRows != totalOf(a) {
			t.Errorf("the rows have %+v, and the steps %+v", ofRows, totalOf(a))
		}
	})
}
