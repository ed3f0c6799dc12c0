package sidecar

import (
	"net/http"
	"strconv"
	"strings"

	"github.com/openclaw/clawd/api"
)

// The headers that are addressed to the proxy. It forwards none of them.
const (
	agentHeader = "X-Clawd-Agent"
	costHeader  = "X-Clawd-Tokens"
	keyHeader   = "X-Clawd-Key"
)

const (
	authorization = "Authorization"
)

// keyPrefix starts every API key of clawd.
const keyPrefix = "ock_"

// credentialHeaders carry the provider's key in the clients of OpenAI, Anthropic and Azure.
var credentialHeaders = [...]string{"Authorization", "X-Api-Key", "Api-Key"}

// takeKey removes clawd's API key from a request and returns it. A program that can set no header puts
// the key in front of the provider's, as ock_…:sk-…. Of different keys, none counts.
func takeKey(h http.Header) string {
	keys := h[keyHeader]
	delete(h, keyHeader)
	for _, name := range credentialHeaders {
		values := h[name]
		kept := values[:0]
		for _, value := range values {
			key, rest := splitCredential(value)
			if key != "" {
				keys = append(keys, key)
			}
			if rest != "" {
				kept = append(kept, rest)
			}
		}
		if len(kept) == 0 {
			delete(h, name)
		} else {
			h[name] = kept
		}
	}
	key := ""
	for _, key = range keys {
		if key != keys[0] {
			return ""
		}
	}
	return key
}

// splitCredential divides "[SCHEME ]KEY[:OTHER]" into clawd's key and the value for the upstream.
func splitCredential(value string) (key, rest string) {
	at := strings.Index(value, keyPrefix)
	if at < 0 || at > 0 && value[at-1] != ' ' {
		return "", value
	}
	key, other, _ := strings.Cut(value[at:], ":")
	if other == "" {
		return key, ""
	}
	return key, value[:at] + other
}

// takeHeader removes a header and returns its value. It must not be repeated: a gateway may have added
// its value to that of the client.
func takeHeader(h http.Header, name string) (string, error) {
	values := h[name]
	delete(h, name)
	if len(values) > 1 {
		return "", api.Invalid(name, "is sent twice: send one")
	}
	return strings.Join(values, ""), nil
}

// serviceCost reads the cost of a request to a service.
func serviceCost(header string) (int64, error) {
	if header == "" {
		return 1, nil
	}
	n, err := strconv.ParseInt(header, 10, 64)
	if err != nil || n < 1 || n > api.MaxTokens {
		return 0, api.Invalid(costHeader, "must be a whole number between 1 and %d", int64(api.MaxTokens))
	}
	return n, nil
}
