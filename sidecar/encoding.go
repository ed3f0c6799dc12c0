package sidecar

import (
	"net/http"

	"github.com/klauspost/compress/zstd"
)

// maxWindow bounds the memory of a decoder. HTTP permits no larger window for zstd (RFC 9659).
const maxWindow = 8 << 20

// readBody reads the body of a call. It decodes zstd, which Codex sends with a ChatGPT login, and the upstream then gets the plain
// body. The limit on the size of a call applies to the plain body.
func (c *call) readBody(r *http.Request) error {
	switch r.Header.Get("Content-Encoding") {
	case "", "identity":
		return c.prompt.fill(r.Body, r.ContentLength)
	case "zstd":
	default:
		return errEncoded
	}
	if c.keepsSignature(r) && c.to.credential == nil { // the signature covers the encoded body
		return errEncoded
	}
	if err := c.prompt.memory.Take(c.prompt.tenant, maxWindow); err != nil {
		return err
	}
	defer c.prompt.memory.Give(c.prompt.tenant, maxWindow)
	encoded := http.MaxBytesReader(nil, r.Body, maxBuffer) // frames can be empty
	decoder, err := zstd.NewReader(encoded, zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true), zstd.WithDecoderMaxWindow(maxWindow))
	if err != nil {
		return err
	}
	defer decoder.Close()
	r.Header.Del("Content-Encoding")
	return c.prompt.fill(decoder, -1)
}
