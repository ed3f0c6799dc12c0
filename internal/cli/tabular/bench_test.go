package tabular

import (
	"errors"
	"io"
	"strings"
	"testing"
)

// BenchmarkRead reads 10,000 rows in each operation.
func BenchmarkRead(b *testing.B) {
	const rows = 10_000
	for name, text := range map[string]string{
		"csv":  "time,agent,total_tokens\n" + strings.Repeat("2026-11-20T10:00:00.123456+00:00,user17,512\n", rows),
		"log":  strings.Repeat(`192.0.2.1 - alice [20/Nov/2026:10:00:00 +0000] "POST /v1/chat/completions HTTP/1.1" 200 2048 "-" "python/3"`+"\n", rows),
		"json": strings.Repeat(`{"request_id":"r1","startTime":"2026-11-20T10:00:00.123456+00:00","user":"user17","total_tokens":512,"model":"gpt-4o","spend":0.00123,"metadata":{"user_api_key_alias":"k","tags":["a","b"]}}`+"\n", rows),
	} {
		b.Run(name, func(b *testing.B) {
			b.SetBytes(int64(len(text)))
			for b.Loop() {
				t, err := New(strings.NewReader(text), Options{})
				if err != nil {
					b.Fatal(err)
				}
				if err := t.Use(0, 1, 2); err != nil {
					b.Fatal(err)
				}
				n := 0
				for ; ; n++ {
					if _, err := t.Next(); errors.Is(err, io.EOF) {
						break
					} else if err != nil {
						b.Fatal(err)
					}
				}
				if n != rows {
					b.Fatalf("%d rows", n)
				}
			}
		})
	}
}
