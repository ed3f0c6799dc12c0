package client

import (
	"cmp"
	"os"
	"strings"
)

// The environment variables that FromEnv reads. The command clawd and the other clients read them, too.
const (
	// AddrVariable has the address of a node, or several addresses with commas.
	AddrVariable = "CLAWD_ADDR"
	// APIKeyVariable has the API key.
	APIKeyVariable = "CLAWD_API_KEY" //nolint:gosec // the name of a variable
)

// FromEnv returns a client for the nodes in CLAWD_ADDR, or else for 127.0.0.1:8080. Unless o has an
// API key, the client uses the key in CLAWD_API_KEY. New reads no variable.
func FromEnv(o Options) (*Client, error) {
	addr := getenv(AddrVariable)
	if addr == "run" { // To the command clawd, this word means the data of clawd run, which has no address.
		addr = ""
	}
	o.APIKey = cmp.Or(o.APIKey, getenv(APIKeyVariable))
	return New(cmp.Or(addr, "http://127.0.0.1:8080"), o)
}

// getenv returns a variable without the white space and the quotes that files of Docker and systemd leave around it.
func getenv(name string) string {
	return strings.Trim(os.Getenv(name), " \t\r\n\ufeff\"'")
}
