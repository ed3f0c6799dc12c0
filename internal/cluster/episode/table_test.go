package episode

import (
	"bytes"
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"testing"
	"time"
)

func deny(t *Table, tenant, policy, agent string, at time.Duration) {
	key := Key{Tenant: tenant, Agent: agent, Policy: policy, Limit: policy + "/l", Cause: "rate"}
	t.Add(&Episode{Key: key, First: at.Milliseconds(), Last: at.Milliseconds(), Count: 1})
}

func noDeletions(*Episode) bool { return false }

func TestALongGapBeginsANewEpisode(t *testing.T) {
	table := NewTable(10)
	for _, at := range []time.Duration{0, Gap, 2 * Gap, 3*Gap + time.Millisecond} {
		deny(table, "t", "p", "a", at)
	}
	if got := table.Select("t", "a", 0); len(got) != 2 || got[0].Count != 1 || got[1].Count != 3 || got[1].Last != 2*Gap.Milliseconds() {
		t.Errorf("the episodes are %+v", got)
	}
}

func TestAFloodDisplacesOnlyItsOwnEpisodes(t *testing.T) {
	table := NewTable(Capacity)
	customers := func(prefix string, at time.Duration) {
		for i := range 1000 {
			deny(table, "shop", "plans", fmt.Sprint(prefix, i), at)
			deny(table, "other", "logins", fmt.Sprint(prefix, i), at)
		}
	}
	customers("before", 0)
	for i := range 1_000_000 {
		deny(table, "shop", "logins", fmt.Sprint("ip:", i), time.Second+time.Duration(i)*time.Millisecond)
	}
	customers("after", time.Hour)
	kept := slices.DeleteFunc(table.Select("shop", "", 0), func(e Episode) bool { return e.Policy != "plans" })
	if other := table.Select("other", "", 0); len(kept) != 2000 || len(other) != 2000 || table.size != Capacity || len(table.latest) != Capacity {
		t.Errorf("another policy has kept %d of 2000 episodes, and another tenant %d; the table has %d", len(kept), len(other), table.size)
	}
	if table.LostUntil("shop", []string{"logins"}) == 0 || table.LostUntil("shop", []string{"plans"}) != 0 {
		t.Error("the loss is not reported for exactly the flooded policy")
	}
}

func TestManyPoliciesGiveATenantNoLargerShare(t *testing.T) {
	table := NewTable(100)
	for i := range 1000 {
		deny(table, "greedy", fmt.Sprint("p", i%200), fmt.Sprint(i), 0)
		deny(table, "modest", "p", fmt.Sprint(i), 0)
	}
	if got := len(table.Select("modest", "", 0)); got < 49 {
		t.Errorf("a tenant with one policy has %d of 100 episodes", got)
	}
}

func TestPruningDeletesOldEpisodesAndThoseOfDeletedAgents(t *testing.T) {
	table := NewTable(10)
	deny(table, "t", "p", "old", 0)
	deny(table, "t", "p", "deleted", time.Hour)
	deny(table, "t", "p", "kept", time.Hour)
	table.Prune(time.Minute.Milliseconds(), func(e *Episode) bool { return e.Agent == "deleted" })
	if got := table.Select("t", "", 0); len(got) != 1 || got[0].Agent != "kept" {
		t.Errorf("the episodes are %+v", got)
	}
	table.Prune(2*Retention.Milliseconds(), noDeletions)
	if table.size+len(table.tenants)+len(table.latest) != 0 {
		t.Errorf("an empty table keeps %+v", table)
	}
}

func sorted(list []Episode) []Episode {
	slices.SortFunc(list, func(a, b Episode) int { return cmp.Or(cmp.Compare(a.Agent, b.Agent), cmp.Compare(a.First, b.First)) })
	return list
}

func TestTheFileKeepsEverything(t *testing.T) {
	saved := File{Path: filepath.Join(t.TempDir(), FileName), Table: NewTable(4)}
	for i, agent := range []string{"displaced", "a", "not UTF-8 \xff", "a", "b"} {
		deny(saved.Table, "t", "p", agent, time.Duration(i+1)*time.Hour)
	}
	loaded := File{Path: saved.Path, Table: NewTable(4)}
	if err := cmp.Or(saved.Save(), loaded.Load()); err != nil {
		t.Fatal(err)
	}
	got, want := sorted(loaded.Table.Select("t", "", 0)), sorted(saved.Table.Select("t", "", 0))
	if !reflect.DeepEqual(got, want) || loaded.Table.LostUntil("t", []string{"p"}) != time.Hour.Milliseconds() {
		t.Errorf("the file has %+v, want %+v", got, want)
	}
	if err := cmp.Or(os.Remove(saved.Path), saved.Save()); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(saved.Path); err == nil {
		t.Error("an unchanged table was written again")
	}
}

func FuzzFile(f *testing.F) {
	f.Add([]byte(`{"tenant":"t","policy":"p"}` + "\n" + `{"agent":"YQ==","cause":"rate","first":1,"last":2,"count":3}` + "\n{"))
	f.Fuzz(func(t *testing.T, content []byte) {
		table := NewTable(2)
		_ = table.read(bytes.NewReader(content)) // The episodes before an error stay usable.
		table.Prune(0, noDeletions)
		if table.size > 2 {
			t.Errorf("the table has %d episodes", table.size)
		}
	})
}
