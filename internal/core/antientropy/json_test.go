package antientropy

import (
	"errors"
	"reflect"
	"strings"
	"testing"

	"github.com/openclaw/clawd/crdt"
)

func jsonPage() *Page {
	run := crdt.Run{Origin: 7, Node: 3, Name: "a", Started: crdt.NewHLC(1_000, 2)}
	return &Page{
		Cluster: "clawd", From: 3, Clock: crdt.NewHLC(2_000, 1), Run: run,
		Session: 9, FromSeq: 1, AfterSeq: 1, Upto: 5, Stable: 1_900, Complete: true,
		Entries: []crdt.Entry{
			{
				Kind: crdt.KindBucket, Key: crdt.BucketKey{Tenant: "default", Agent: "agent:42/\xff%"}.Encode(),
				Row: crdt.Row{Birth: 2, Consumed: 5, Refunded: 1, TS: 1_500, Seq: 2},
			},
			{
				Kind: crdt.KindCounter, Key: crdt.CounterKey{Tenant: "default", Name: "hits", Epoch: 4}.Encode(),
				Row: crdt.Row{Birth: 3, Consumed: 5, TS: 1_600, Seq: 3},
			},
			{
				Kind: crdt.KindRegister, Key: crdt.RegisterKey{Space: crdt.SpaceKV, Tenant: "default", Name: "k"}.Encode(),
				Register: crdt.Register{
					Value: []byte{0, 1}, Meta: "text/plain", Version: crdt.NewHLC(1_700, 0),
					Writer: 3, ExpiresAt: 9_000, Origin: 7, Gen: 1, Seq: 5,
				},
			},
			{
				Kind: crdt.KindBucket, Row: crdt.Row{Birth: 6, Consumed: 5, TS: 1_600, Seq: 6},
				Key: crdt.BucketKey{Tenant: "default", Agent: "bot", Limit: crdt.LimitKey{
					Scope: crdt.ScopeSession, Name: "spend", Session: "s/1", Unit: 'd', Start: 86_400, Excess: true,
				}}.Encode(),
			},
		},
	}
}

func TestJSONSaysWhatTheBinaryFormSays(t *testing.T) {
	page := jsonPage()
	text, err := page.JSON()
	if err != nil {
		t.Fatal(err)
	}
	fromJSON, err := DecodePageJSON(text)
	if err != nil {
		t.Fatalf("%v in %s", err, text)
	}
	fromBinary, err := DecodePage(page.Append(nil))
	if err != nil {
		t.Fatal(err)
	}
	if !reflect.DeepEqual(fromJSON, fromBinary) {
		t.Errorf("JSON    %+v\nbinary  %+v", fromJSON, fromBinary)
	}
}

func TestJSONRefusesWhatItDoesNotKnow(t *testing.T) {
	for _, text := range []string{
		``, `{`, `[]`, `{"cluster":"clawd"}`, `{"cluster":"clawd","surprise":1}`,
		`{"cluster":"clawd","from":"0000000000000003","run":{"origin":"0000000000000007","node":"0000000000000003"},"entries":[{"kind":"row"}]}`,
		`{} {}`,
	} {
		if _, err := DecodePageJSON([]byte(text)); !errors.Is(err, ErrMalformed) {
			t.Errorf("%s: %v, want ErrMalformed", text, err)
		}
	}
}

// The row would otherwise count for a rate of the same name, and not for the budget.
func TestJSONRefusesAWindowThatIsSpelledOut(t *testing.T) {
	for window, isValid := range map[string]bool{"d": true, "day": false} {
		limit := limitJSON{Scope: string(rune(crdt.ScopeAgent)), Name: "daily", Window: window}
		key := crdt.BucketKey{Tenant: "t", Agent: "a", Limit: limit.key()}
		if _, err := crdt.ParseBucketKey(key.Encode()); (err == nil) != isValid {
			t.Errorf("the window %q gives the error %v", window, err)
		}
	}
}

func TestJSONRefusesAPullWithALongName(t *testing.T) {
	pull := Pull{Cluster: strings.Repeat("c", MaxName+1), Run: crdt.Run{Origin: 7, Node: 3}}
	text, err := pull.JSON()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := DecodePullJSON(text); !errors.Is(err, ErrMalformed) {
		t.Errorf("the error is %v, want ErrMalformed", err)
	}
}

func TestJSONRefusesAnythingAfterTheDocument(t *testing.T) {
	for _, rest := range []string{"{}", "]junk", "}", " 1"} {
		if err := decodeStrict([]byte("{}"+rest), &struct{}{}); !errors.Is(err, ErrMalformed) {
			t.Errorf("{}%s: %v, want ErrMalformed", rest, err)
		}
	}
	if err := decodeStrict([]byte("{} \n"), &struct{}{}); err != nil {
		t.Errorf("white space after the document: %v", err)
	}
}

func TestNoListOfEntriesIsDecodedBeyondTheLimit(t *testing.T) {
	long := `"entries":[` + strings.Repeat("{},", MaxPageEntries) + `{"unread":1}]`
	for members, want := range map[string]string{
		long:                   "more than 4096 entries",
		long + `,"entries":[]`: "more than 4096 entries",
		`"entries":[],` + long: "more than 4096 entries",
		long + "}::::":         "more than 4096 entries",
		`"entries":{}`:         "cannot unmarshal object",
		`"entries":[{"x":1}]`:  `unknown field "x"`,
	} {
		_, err := DecodePageJSON([]byte("{" + members + "}"))
		if !errors.Is(err, ErrMalformed) || !strings.Contains(err.Error(), want) {
			t.Errorf("%.30s: got %v, want %q", members, err, want)
		}
	}
}

func TestNoVectorIsDecodedBeyondTheLimit(t *testing.T) {
	long := []byte(`{"durable":{` + strings.Repeat(`"0000000000000001":1,`, maxJSONMembers) + `"unread":1}}`)
	_, ackErr := DecodeAckJSON(long)
	_, pullErr := DecodePullJSON(long)
	for _, err := range []error{ackErr, pullErr} {
		if !errors.Is(err, ErrMalformed) || !strings.Contains(err.Error(), "more than 196608 members") {
			t.Errorf("got %v, want a refusal of the size", err)
		}
	}
}
