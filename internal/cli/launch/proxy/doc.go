// Package proxy is the HTTPS proxy of a run.
//
// The proxy ends TLS for the hosts of providers, and tunnels all other connections unread. It
// serves only the user of the run. The key of its certificate authority never reaches the disk.
package proxy
