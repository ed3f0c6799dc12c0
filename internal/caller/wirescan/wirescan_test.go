package wirescan

import (
	"encoding/json"
	"reflect"
	"slices"
	"testing"

	"github.com/openclaw/clawd/api/wire"
)

const (
	limits = `"limits":[{"policy":"pro","name":"rpm","scope":"agent","unit":"requests","limit":60,"remaining":58.5,"retry_after_ms":1,` +
		`"reset_ms":1500,"would_allow":true,"window_ms":60000,"next_token_ms":500},` +
		`{"policy":"pro","name":"mönth\n","scope":"group","unit":"money","limit":"20","remaining":"0.25","retry_after_ms":0,"reset_ms":9,` +
		`"would_allow":false,"fixed":true,"currency":"USD","mode":"strict","period":"2027-01","exhausted_at":"2027-01-20T00:00:00Z"}]`
	decision = `"allowed":true,"agent":"a","tokens":5,"limit":60,"remaining":58,"retry_after_ms":3,"reset_ms":1500,"next_token_ms":4,` +
		limits + `,"binding":"pro/rpm"`
	granted = `{"id":"h1",` + decision + `,"expires_at":"2027-01-04T05:00:00.123Z","on_expiry":"estimate","lease_seconds":30,` +
		`"call":{"model":"m","money":"0.01","input_tokens":7,"output_tokens":9,"bounded":true,"reads_usage":true}}` + "\n"
	settled = `{"id":"h1","agent":"a","state":"settled","tokens":5,"used":3,"charged":4,"returned":2,"overrun":1,` +
		`"expires_at":"2027-01-04T05:00:00Z","on_expiry":"cancel","money":{"held":"5","used":"3","charged":"4","returned":"2","overrun":"1"},` +
		`"usage":{"event_id":"h1","total":"0.00105","currency":"USD","items":[{"meter":"input","quantity":100,"unit_price":"3","amount":"0.0003"}],` +
		`"price_version":{"model":"m","effective_from":"1970-01-01T00:00:00.001Z"},"dedupe_until":"2027-02-01T00:00:00Z"}}`
)

// readsLikeJSON returns whether Read accepts a body, and fails unless its result is that of encoding/json.
func readsLikeJSON[T any](t *testing.T, body string) bool {
	t.Helper()
	var got, want T
	isRead := Read([]byte(body), &got)
	if isRead {
		if err := json.Unmarshal([]byte(body), &want); err != nil {
			t.Fatalf("%q was read as a %T, but encoding/json says: %v", body, got, err)
		}
	}
	if !reflect.DeepEqual(got, want) {
		t.Fatalf("%q:\n got %+v\nwant %+v", body, got, want)
	}
	return isRead
}

func TestOrdinaryResponsesNeedNoReflection(t *testing.T) {
	shared := `{"results":[{"status":201,"ratelimit":"\"rpm\";r=1","ratelimit_policy":"\"rpm\";q=2","body":` + granted + `},{"deferred":true}]}`
	isRead := []bool{
		readsLikeJSON[wire.Decision](t, "{"+decision+"}"), readsLikeJSON[wire.HoldGranted](t, granted),
		readsLikeJSON[wire.SettleResponse](t, settled), readsLikeJSON[wire.SharedResponse](t, shared),
	}
	if slices.Contains(isRead, false) {
		t.Errorf("of a decision, a grant, a settlement and a shared response, these were read: %v", isRead)
	}
}

func compareAll(t *testing.T, body string) {
	t.Helper()
	readsLikeJSON[wire.Decision](t, body)
	readsLikeJSON[wire.HoldGranted](t, body)
	readsLikeJSON[wire.SettleResponse](t, body)
}

func TestDamagedResponsesAreReadLikeJSONOrNotAtAll(t *testing.T) {
	for _, body := range []string{granted, settled} {
		for at := range len(body) {
			compareAll(t, body[:at])
			for _, other := range []string{"", " ", `"`, `\`, ",", "}", "]", "0", "-", ".", "e", "\xff"} {
				compareAll(t, body[:at]+other+body[at+1:])
			}
		}
	}
}

func FuzzRead(f *testing.F) {
	for _, seed := range []string{
		granted, settled, "{}", "null", `{"limits":[]}`, `{"limits":null}`, `{"Allowed":true}`, `{"tokens":1,"tokens":2}`, `{"tokens":1e3}`,
		`{"limits":[{"name":"a"}],"limits":[{"scope":"b"}]}`, `{"usage":{"currency":"USD"},"usage":{}}`, `{"agent":"\ud800"}`,
		`{"expires_at":"1969-12-31T23:59:59Z"}`, `{"expires_at":"9999-12-31T23:59:59-10:00"}`, `{"expires_at":null}`, `{"allowed":true}x`,
	} {
		f.Add(seed)
	}
	f.Fuzz(compareAll)
}
