package wiring

import (
	"slices"
	"strings"

	"github.com/openclaw/clawd/internal/cli/launch/environ"
)

// The variables that a run adds to those of the providers.
const (
	SessionVariable = "CLAWD_RUN_SESSION"
	KeyVariable     = "CLAWD_RUN_KEY"
	URLVariable     = "CLAWD_RUN_URL"
	BundleVariable  = "CLAWD_RUN_CA_FILE"
)

// AWSEndpointVariable is the base URL of Bedrock for the SDKs of AWS.
const AWSEndpointVariable = "AWS_ENDPOINT_URL_BEDROCK_RUNTIME"

// ProxyVariables decide which proxy a client uses for a provider.
var ProxyVariables = []string{"HTTPS_PROXY", "HTTP_PROXY", "ALL_PROXY", "NO_PROXY"}

// ProxyVariableIn returns the name of a variable that can take calls away from the proxy of a run, or "".
func ProxyVariableIn(e environ.Variables) string {
	return e.First([]string{"HTTPS_PROXY", "https_proxy"})
}

// IsConnectionVariable reports whether a variable is one with which a run leads clients to its proxy.
func IsConnectionVariable(name string) bool {
	return slices.Contains(slices.Concat(ProxyVariables, bundleVariables, extraVariables, []string{NodeOptions}), strings.ToUpper(name))
}
