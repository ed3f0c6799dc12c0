package peering

import (
	"bytes"
	"encoding/hex"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"
)

// For any head and body, only the signed call is accepted, and only once.
func FuzzSignedCall(f *testing.F) {
	now := time.UnixMilli(1_700_000_000_000)
	a := NewAuth(bytes.Repeat([]byte{7}, 32), func() time.Time { return now })
	body := []byte("what was signed")
	signed := httptest.NewRequest(http.MethodPost, "http://b/v1/merge?x=1", http.NoBody)
	a.Sign(signed, a.Self, body)
	signed.Header.Set(FieldNonce, "0123456789abcdef0123456789abcdef") // the same in every process that fuzzes
	signed.Header.Set(FieldMAC, hex.EncodeToString(a.mac(signed.Method, signed.URL.RequestURI(), signed.Header)))
	get := signed.Header.Get
	f.Add(signed.Method, get(FieldNode), get(FieldTo), get(FieldTime), get(FieldNonce), get(FieldBody), get(FieldMAC), body)
	f.Add("PUT", "", "x", "-9223372036854775808", "", "00", "zz", []byte{})
	f.Fuzz(func(t *testing.T, method, node, to, at, nonce, hash, mac string, sent []byte) {
		server := NewAuth(a.secret, a.now)
		r := &http.Request{Method: method, URL: signed.URL, Header: make(http.Header), Body: io.NopCloser(bytes.NewReader(sent))}
		r.ContentLength = int64(len(sent))
		for name, value := range map[string]string{
			FieldNode: node, FieldTo: to, FieldTime: at, FieldNonce: nonce, FieldBody: hash, FieldMAC: mac,
		} {
			r.Header.Set(name, value)
		}
		same := method == signed.Method && node == get(FieldNode) && to == get(FieldTo) && at == get(FieldTime) && nonce == get(FieldNonce) && hash == get(FieldBody)
		_, err := server.Check(r)
		if err != nil {
			return
		}
		if !same {
			t.Fatalf("%v passes", r.Header)
		}
		if _, err := server.Check(r); err == nil {
			t.Error("it passes a second time")
		}
		if err := checkBody(httptest.NewRecorder(), r); (err == nil) != bytes.Equal(sent, body) {
			t.Errorf("the body %q: %v", sent, err)
		}
	})
}
