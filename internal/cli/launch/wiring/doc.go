// Package wiring decides how the calls of a program reach its run.
//
// Calls arrive through base URLs, through the proxy in HTTPS_PROXY, or through scripts that
// redirect Node.js and Python. The program gets stand-ins for the keys of providers. A Wiring does
// not change after its program has started, and is then safe for concurrent use.
package wiring
