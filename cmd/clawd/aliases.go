package main

import (
	"slices"

	"github.com/spf13/cobra"
)

// aliases are alternative names of commands: the singular or plural of a noun, and common
// synonyms of a verb.
var aliases = map[string][]string{
	"agents": {"agent"}, "policy": {"policies"}, "pool": {"pools"}, "hold": {"holds"}, "price": {"prices"},
	"key": {"keys"}, "gossip-key": {"gossip-keys"}, "tenant": {"tenants"}, "members": {"member"},
	"get": {"show"}, "show": {"get"}, "list": {"ls"},
	"del": {"delete", "remove", "rm"}, "delete": {"del", "remove", "rm"}, "revoke": {"delete"},
	"incr": {"increment"}, "create": {"add"},
}

// addAliases adds the aliases of the commands below cmd, unless another command has the name.
func addAliases(cmd *cobra.Command) {
	taken := func(name string) bool {
		return slices.ContainsFunc(cmd.Commands(), func(c *cobra.Command) bool { return c.Name() == name || c.HasAlias(name) })
	}
	for _, sub := range cmd.Commands() {
		for _, name := range aliases[sub.Name()] {
			if !taken(name) {
				sub.Aliases = append(sub.Aliases, name)
			}
		}
	}
}
