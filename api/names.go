package api

import (
	"net/http"
	"net/url"
	"unicode/utf8"

	"github.com/gorilla/mux"

	"github.com/openclaw/clawd/internal/access"
)

// checkName validates the name of an agent, policy, member or key. Names are UTF-8 without control characters, so that JSON,
// logs and terminals show them correctly.
func checkName(field, name string, maxBytes int) error {
	if name == "" {
		return Invalid(field, "is empty")
	}
	return checkPrefix(field, name, maxBytes)
}

// checkNewName is checkName for writes. Clients remove . and .. from paths: a request for the usage of an agent named .. would
// return that of its tenant. Existing items with such a name can still be read and deleted.
func checkNewName(field, name string, maxBytes int) error {
	if name == "." || name == ".." {
		return Invalid(field, "is %q, which clients remove from paths", name)
	}
	if err := checkName(field, name, maxBytes); err != nil {
		return err
	}
	return checkNoSecret(field, name)
}

// checkNoSecret rejects an API key in the place of a name, which listings, warnings and metrics would publish.
// readBody has masked such a key, and the masked name would be nobody's.
func checkNoSecret(field, name string) error {
	if access.HadSecret(name) {
		return Invalid(field, "contains an API key: send the key in the Authorization header, and a name here")
	}
	return nil
}

// checkPrefix is checkName for the start of a name, which may be empty.
func checkPrefix(field, name string, maxBytes int) error {
	if len(name) > maxBytes {
		return Invalid(field, "is longer than %d bytes", maxBytes)
	}
	ascii := true
	for i := 0; i < len(name); i++ {
		c := name[i]
		if c < 0x20 || c == 0x7f {
			return Invalid(field, "has a control character at byte %d", i)
		}
		ascii = ascii && c < utf8.RuneSelf
	}
	if !ascii && !utf8.ValidString(name) {
		return Invalid(field, "is not valid UTF-8")
	}
	return nil
}

// pathName returns a validated path parameter. The router matches the encoded path, so that a name can contain %2F.
func pathName(r *http.Request, param string, maxBytes int) (string, error) {
	name, err := url.PathUnescape(mux.Vars(r)[param])
	if err != nil {
		return "", Invalid(param, "is not percent-encoded properly")
	}
	if r.Method == http.MethodGet || r.Method == http.MethodDelete || param == "id" { // nodes create IDs
		return name, checkName(param, name, maxBytes)
	}
	return name, checkNewName(param, name, maxBytes)
}
