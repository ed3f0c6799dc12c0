package packed

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"testing"

	"github.com/openclaw/clawd/internal/feature/claim"
)

func TestTheDictionaryOfStoredAnswersStays(t *testing.T) {
	const want = "1e5f0421f550a5ee"
	if got := fmt.Sprintf("%.8x", sha256.Sum256(dictionary.Bytes())); got != want {
		t.Errorf("the dictionary has the hash %s, want %s: another dictionary needs another format", got, want)
	}
}

func FuzzPackedAnswer(f *testing.F) {
	f.Add([]byte(usualAnswer))
	f.Add(Encode([]byte(usualAnswer)))
	f.Add([]byte{packedFormat})
	f.Add([]byte{packedFormat, 0})
	f.Add([]byte{packedFormat, 0xff, 0xff, 0xff, 0xff, 0x07})
	f.Fuzz(func(t *testing.T, text []byte) {
		if len(text) == 0 || len(text) > claim.MaxAnswer {
			return
		}
		if got, err := Decode(Encode(text)); err != nil || !bytes.Equal(got, text) {
			t.Errorf("%q comes back as %q, %v", text, got, err)
		}
		got, err := Decode(text)
		if text[0] != packedFormat && !bytes.Equal(got, text) {
			t.Errorf("the plain answer %q becomes %q, %v", text, got, err)
		}
		if err == nil && (len(got) == 0 || len(got) > claim.MaxAnswer) {
			t.Errorf("%q is unpacked to %d bytes", text, len(got))
		}
	})
}
