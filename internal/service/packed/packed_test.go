package packed

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"strings"
	"testing"
)

func TestTheStoredFormatStays(t *testing.T) {
	const want = "9342a86d7b6ad7a2"
	if got := fmt.Sprintf("%.8x", sha256.Sum256([]byte(strings.Join(phrases, "|")))); got != want {
		t.Errorf("the phrases have the hash %s, want %s: other phrases need another format", got, want)
	}
	const plain = "HTTP/1.1 201 Created\r\nContent-Type: application/json\r\nRatelimit: \"é\x81\";r=1000"
	const stored = "\x01\x80é\x00\x81\x811\xa8"
	if got := Encode([]byte(plain)); string(got) != stored {
		t.Errorf("the response is stored as %q, want %q", got, stored)
	}
}

func FuzzEachResponseComesBack(f *testing.F) {
	f.Add(strings.Join(phrases, "顧客\x00"))
	f.Add(strings.Repeat("\x80", 200))
	f.Add("\x00")
	f.Fuzz(func(t *testing.T, rest string) {
		response := []byte(phrases[0] + rest)
		stored := Encode(response)
		if got := Decode(stored); !bytes.Equal(got, response) || len(stored) > len(response) {
			t.Errorf("%q is stored as %q, and comes back as %q", response, stored, got)
		}
	})
}
