// Package listener keeps the released import path of the types of node.Options.Patience, TLS and PeerTLS. New programs use their names in package node.
package listener

import "github.com/openclaw/clawd/internal/net/listener"

// Patience has the time limits of a listener.
type Patience = listener.Patience

// TLSFiles names the files of a certificate.
type TLSFiles = listener.TLSFiles
