package client

import (
	"context"
	"crypto/sha256"
	"fmt"

	"github.com/openclaw/clawd/api/wire"
)

// requestSessionKey is the key of a request's session in a context.
type requestSessionKey struct{}

// RequestSession returns the session that MiddlewareOptions.Session has found for the request of
// ctx, or "".
func RequestSession(ctx context.Context) string {
	session, _ := ctx.Value(requestSessionKey{}).(string)
	return session
}

// fitSession replaces a session that a node would refuse with its hash. The SDKs have the same rule.
func fitSession(key string) string {
	const maxBytes = 64
	if key == "" {
		return ""
	}
	if len(key) <= maxBytes && wire.FitAgent(key) == key {
		return key
	}
	return fmt.Sprintf("%x", sha256.Sum256([]byte(key)))
}
