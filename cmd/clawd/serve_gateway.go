package main

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/internal/format/textfile"
	"github.com/openclaw/clawd/sidecar"
)

const gatewayHelp = "be a company's gateway: a sidecar on 127.0.0.1:8088 that lends OPENAI_API_KEY and ANTHROPIC_API_KEY for model calls, " +
	"shortens answers that a budget cannot pay, and denies with 402; each sidecar setting overrides its part"

const fromGateway source = "--gateway"

// gatewayDefaults are the defaults that --gateway changes.
var gatewayDefaults = map[string]string{
	"sidecar-addr":             "127.0.0.1:8088",
	"sidecar-drain-timeout":    "10m", // the timeout of the providers' clients
	"sidecar-self-service":     "true",
	"sidecar-lower-output":     "true",
	"sidecar-model-calls-only": "true",
}

// applyGateway completes the settings of the sidecar that no other source has set.
func (c *config) applyGateway() error {
	if !c.settings.gateway {
		return nil
	}
	for name, value := range gatewayDefaults {
		// A deployment that sets drain-timeout has told its supervisor to kill the node soon after it.
		keepsDeadline := name == "sidecar-drain-timeout" && c.sources["drain-timeout"] != ""
		if c.sources[name] == "" && !keepsDeadline {
			must(c.flags.Lookup(name).Value.Set(value))
			c.sources[name] = fromGateway
		}
	}
	s := &c.settings.gateways.Sidecar
	var served []string
	for _, model := range s.Models {
		name, _, hasURL := strings.Cut(model, "=")
		missing, err := c.lendUsualKey(name, hasURL)
		switch {
		case err != nil:
			return err
		case missing == "":
			served = append(served, model)
		case c.sources["sidecar-model"] != "":
			return fmt.Errorf("the gateway has no key for %s: set %s, or pass --sidecar-credential %[1]s=file:PATH", name, missing)
		}
	}
	if len(served) == 0 {
		return errors.New("the gateway has no key of a provider: set OPENAI_API_KEY or ANTHROPIC_API_KEY, or pass --sidecar-credential openai=file:PATH")
	}
	s.Models = served
	c.sources["sidecar-model"] = cmp.Or(c.sources["sidecar-model"], fromGateway)
	return nil
}

// lendUsualKey gives a known provider without a credential the key from its usual variable. It returns that variable if it is not set.
func (c *config) lendUsualKey(name string, hasURL bool) (missing string, err error) {
	s := &c.settings.gateways.Sidecar
	known := sidecar.Providers()
	at := slices.IndexFunc(known, func(p sidecar.Provider) bool { return p.Name == name })
	if at < 0 || slices.ContainsFunc(s.Credentials, func(text string) bool { return strings.HasPrefix(text, name+"=") }) {
		return "", nil
	}
	if hasURL && known[at].BaseURLs == nil { // Earlier releases took such a name for any server, and lent no key.
		return "", nil
	}
	for _, variable := range known[at].KeyVariables {
		key := textfile.Getenv(variable)
		if access.ContainsSecret(key) {
			return "", fmt.Errorf("%s has a key of clawd: set it to the company's key for %s", variable, name)
		}
		if key != "" {
			s.Credentials = append(s.Credentials, name+"=env:"+variable)
			c.sources["sidecar-credential"] = cmp.Or(c.sources["sidecar-credential"], fromGateway)
			return "", nil
		}
		missing = cmp.Or(missing, variable)
	}
	return missing, nil
}
