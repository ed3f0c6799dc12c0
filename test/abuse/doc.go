// Package abuse tests that a node defends itself and its other clients against an abusive one: slow and endless requests,
// ambiguous lengths, malformed HTTP/2, clients that never read. Meanwhile a well-behaved client, with another address and
// the key of another tenant, makes its calls. A test fails when the process ends or panics, exceeds its memory bound, does
// not serve the other client, or does not reject the attack as documented.
//
// TestASmallNodeStaysWithinItsMemoryAtEachLimit sends the largest requests that a node accepts, on all listeners.
//
// TestDeployedSettings calls clusters with the settings of the package, the Helm chart and the Terraform module.
//
// The package contains only tests. `make abuse FORM=long` writes the table of test/abuse/README.md; the short form, part
// of `make abuse`, asserts no latency. Every connection goes to a loopback address, bounded in number and time.
package abuse
