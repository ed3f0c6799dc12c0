package edge

import (
	"encoding/hex"
	"reflect"
	"testing"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/bucket"
	"github.com/openclaw/clawd/ratelimit"
)

var (
	sampleKey    = crdt.BucketKey{Tenant: "t", Agent: "a"}.Encode()
	sampleReport = Report{
		Session: 1, Self: Self{Name: "e", HTTP: "h", Version: "v", Home: "n"}, Number: 3, Confirmed: 2, Follows: true, Cursor: Cursor{4, 5, 6, "p"},
		Changes: []bucket.Admitted{{Key: sampleKey, Amount: 300, Used: 7}}, Counts: Counts{8, 9, 10, 11},
		Denials: []ratelimit.Request{{Tenant: "t", Agent: "a", Tokens: 1, Calls: 2, Money: 3, Classes: ratelimit.Classes{Input: 4}}},
	}
	sampleAnswer = Answer{
		Condition: Leaving, Members: []Address{{1, "n", "h:1"}}, Edges: 2, Defaults: "d", WallMS: 3, Cursor: Cursor{4, 5, 6, "p"}, More: true,
		Config: []Setting{{"p\x00n", crdt.Register{
			Value: []byte("v"), Meta: "m", Deleted: true, Version: 7, Writer: 8, ExpiresAt: 9, Origin: 10, Gen: 11, Seq: 12,
		}}},
		Notices: []Notice{{Gauge: bucket.Gauge{Key: sampleKey, Used: 13, Reset: 14}, AgeMS: 15, Early: true, Contended: true}},
	}
)

func TestMessagesKeepTheirFormat(t *testing.T) {
	const (
		report = "0101030201016501680176016e08090a0b040506017001057400610000ac0207" + "01017401610000010203040000"
		answer = "011002030101640405060170" + "0101016e03683a31" + "010370006e0176016d010708090a0b0c" + "010574006100000d0e0f0101"
	)
	if got := hex.EncodeToString(sampleReport.Append(nil)); got != report {
		t.Errorf("report: %s", got)
	}
	if got := hex.EncodeToString(sampleAnswer.Append(nil)); got != answer {
		t.Errorf("answer: %s", got)
	}
	if got, err := DecodeReport(sampleReport.Append(nil)); err != nil || !reflect.DeepEqual(got, &sampleReport) {
		t.Error(got, err)
	}
	if got, err := DecodeAnswer(sampleAnswer.Append(nil)); err != nil || !reflect.DeepEqual(got, &sampleAnswer) {
		t.Error(got, err)
	}
}

// fuzzCodec checks that whatever decodes also survives another round trip.
func fuzzCodec[M interface{ Append([]byte) []byte }](f *testing.F, sample M, decode func([]byte) (M, error)) {
	whole := sample.Append(nil)
	for n := range len(whole) + 1 {
		f.Add(whole[:n])
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		if m, err := decode(b); err == nil {
			if again, err := decode(m.Append(nil)); err != nil || !reflect.DeepEqual(m, again) {
				t.Fatal(m, again, err)
			}
		}
	})
}

func FuzzReport(f *testing.F) { fuzzCodec(f, &sampleReport, DecodeReport) }

func FuzzAnswer(f *testing.F) { fuzzCodec(f, &sampleAnswer, DecodeAnswer) }
