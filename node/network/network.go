// Package network keeps the released import path of the types of node.Options.Network. New programs use their names in package node.
package network

import "github.com/openclaw/clawd/internal/net/network"

// Network opens the sockets of a node.
type Network = network.Network
