package rights

import (
	"encoding/json"
	"testing"
)

// Other nodes and later versions read these values.
func TestFormats(t *testing.T) {
	roster := Roster{Version: 7, Nodes: []uint64{1, 1 << 63}, From: 1_700_000_000_000, First: true, Agreed: true, Age: 5}
	for _, c := range []struct {
		value any
		want  string
	}{
		{roster, `{"version":7,"nodes":[1,9223372036854775808],"from":1700000000000,"first":true,"agreed":true,"age":5}`},
		{Declaration{Node: 2, Epoch: 3, Places: Places{Roster: 7, Crowded: []uint16{5}}}, `{"node":2,"epoch":3,"places":{"roster":7,"crowded":[5]}}`},
		{Ask{Bucket: []byte("k"), Need: 1, Roster: 7}, `{"bucket":"aw==","need":1,"wish":0,"roster":7}`},
		{
			Declaration{Node: 2, Epoch: 3, Rosters: []Roster{{Version: 7, Nodes: []uint64{1}}}, Horizon: 9, Awaits: []uint64{4}},
			`{"node":2,"epoch":3,"rosters":[{"version":7,"nodes":[1]}],"horizon":9,"awaits":[4]}`,
		},
		{Ask{Bucket: []byte("k\x00"), Need: 1, Wish: 2}, `{"bucket":"awA=","need":1,"wish":2}`},
		{
			Declaration{Node: 2, Leaving: 7, Release: Release{8, 1, 9}, Starts: []int64{1000}, Division: 1, Redivide: 2},
			`{"node":2,"epoch":0,"leaving":7,"release":{"roster":8,"pages":1,"idle":9},"starts":[1000],"division":1,"redivide":2}`,
		},
		{Roster{Version: 7, Division: 1, Anew: true, Idle: 9}, `{"version":7,"nodes":null,"division":1,"anew":true,"idle":9}`},
		{
			Places{Roster: 7, Excess: []Excess{{1, 2}}, Strays: []Stray{{1, "h", 3, 4}}},
			`{"roster":7,"excess":[{"seed":1,"amount":2}],"leases":[{"seed":1,"hold":"h","expires":3}]}`,
		},
		{Shortfall{[]byte("k"), 1}, `{"bucket":"aw==","missing":1}`},
		{Ask{Bucket: []byte("k"), ID: 5, Refund: 6}, `{"bucket":"aw==","need":0,"wish":0,"id":5,"refund":6}`},
		{Answer{Strict: true, Given: 1, Total: 2, Left: 3}, `{"strict":true,"given":1,"total":2,"left":3}`},
	} {
		got, err := json.Marshal(c.value)
		if err != nil {
			t.Fatal(err)
		}
		if string(got) != c.want {
			t.Errorf("%T is written as %s, want %s", c.value, got, c.want)
		}
	}
}
