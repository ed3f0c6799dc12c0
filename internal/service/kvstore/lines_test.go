package kvstore

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/clawd/api"
)

// linesRig starts writes, and records the order in which they get their turns.
type linesRig struct {
	lines
	t   *testing.T
	log strings.Builder

	recording sync.Mutex
	order     []string
}

func withLines(t *testing.T, test func(r *linesRig)) {
	synctest.Test(t, func(t *testing.T) {
		r := &linesRig{t: t}
		r.logger = slog.New(slog.NewTextHandler(&r.log, nil))
		test(r)
		synctest.Wait()
		if r.inUse.Load() || len(r.tenants) > 0 {
			t.Errorf("lines are left: %v", r.tenants)
		}
	})
}

func (r *linesRig) record(name string, err error) {
	if errors.Is(err, api.ErrUnavailable) {
		name += "-refused"
	}
	r.recording.Lock()
	defer r.recording.Unlock()
	r.order = append(r.order, name)
}

// forward starts a forwarded write, which keeps its turn until the caller calls end.
func (r *linesRig) forward(name string, kind writeKind, keys ...string) (end func()) {
	tickets, err := r.joinForwarded("tenant", []forwarding{{decidingKey: keys[0], keys: keys, kind: kind}})
	if err != nil {
		r.t.Fatal(err)
	}
	go func() { r.record(name, tickets[0].wait(context.Background())) }()
	synctest.Wait()
	return func() { r.leave(&tickets[0]) }
}

// write starts a local write as Store.transact does.
func (r *linesRig) write(name string, isCounter bool, keys ...string) {
	changes := func(yield func(string, bool) bool) {
		_ = slices.ContainsFunc(keys, func(key string) bool { return !yield(key, isCounter) })
	}
	go func() {
		var attempt localAttempt
		defer r.leave(&attempt.ticket)
		err := errMustWait
		for errors.Is(err, errMustWait) {
			if err = attempt.wait(context.Background()); err == nil {
				err = r.admit("tenant", changes, &attempt)
			}
		}
		r.record(name, err)
	}()
	synctest.Wait()
}

// expect checks the writes that have got their turns since the last call.
func (r *linesRig) expect(want string) {
	r.t.Helper()
	synctest.Wait()
	r.recording.Lock()
	defer r.recording.Unlock()
	if got := strings.Join(r.order, " "); got != want {
		r.t.Errorf("got the writes %q, want %q", got, want)
	}
	r.order = nil
}

func TestWritesTakeTheirTurnsInOrder(t *testing.T) {
	withLines(t, func(r *linesRig) {
		endFirst := r.forward("first", forwardedWrite, "k")
		endSecond := r.forward("second", forwardedWrite, "k")
		r.write("set", false, "k")
		r.write("increment", true, "k")
		r.write("delete", false, "other", "k")
		endThird := r.forward("third", forwardedWrite, "k")
		r.write("other", false, "other")
		r.expect("first second other")
		endFirst()
		r.expect("")
		endSecond()
		r.expect("set increment delete third")
		endThird()
	})
}

func TestWritesForDifferentDecidingNodesTakeTurns(t *testing.T) {
	withLines(t, func(r *linesRig) {
		endAB := r.forward("ab", forwardedWrite, "a", "b", "a")
		endBA := r.forward("ba", forwardedWrite, "b", "a")
		r.expect("ab")
		endAB()
		r.expect("ba")
		endBA()
	})
}

func TestOnlyAnIncrementPassesACreation(t *testing.T) {
	withLines(t, func(r *linesRig) {
		end := r.forward("creation", forwardedCreation, "k")
		r.write("set", false, "k")
		r.write("increment", true, "k")
		r.expect("creation increment")
		end()
		r.expect("set")
		if r.log.Len() > 0 {
			t.Errorf("the log has %s", &r.log)
		}
	})
}

func TestAWriteThatHangsDelaysOthersForABoundedTime(t *testing.T) {
	withLines(t, func(r *linesRig) {
		end := r.forward("hangs", forwardedWrite, "k")
		r.write("set", false, "k")
		r.write("increment", true, "k")
		<-time.After(incrementPatience - time.Millisecond)
		r.expect("hangs")
		<-time.After(time.Millisecond)
		r.expect("increment")
		r.write("next", true, "k")
		r.expect("next")
		if warnings := strings.Count(r.log.String(), "may erase them"); warnings != 1 {
			t.Errorf("the log has %d warnings", warnings)
		}
		<-time.After(linePatience)
		r.expect("set-refused")
		end()
	})
}

func TestIncrementsWaitInALineThatIsOldButMoves(t *testing.T) {
	withLines(t, func(r *linesRig) {
		end := r.forward("w", forwardedWrite, "k")
		for range 3 {
			<-time.After(incrementPatience / 2)
			endNext := r.forward("w", forwardedWrite, "k")
			end()
			end = endNext
		}
		r.write("increment", true, "k")
		r.expect("w w w w")
		end()
		r.expect("increment")
	})
}

func TestTheLinesOfATenantAreBounded(t *testing.T) {
	withLines(t, func(r *linesRig) {
		keys := make([]string, maxPlaces)
		for i := range keys {
			keys[i] = strconv.Itoa(i % 10)
		}
		end := r.forward("large", forwardedWrite, keys...)
		r.write("set", false, "0")
		r.write("increment", true, "0")
		r.write("other", false, "other")
		r.expect("large set-refused increment other")
		one := []forwarding{{keys: []string{"k"}}}
		if _, err := r.joinForwarded("tenant", one); !errors.Is(err, errLinesFull) {
			t.Errorf("got %v", err)
		}
		tickets, err := r.joinForwarded("neighbour", one)
		if err != nil {
			t.Fatal(err)
		}
		r.leave(&tickets[0])
		end()
	})
}
