package main

import (
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// negativeNumber matches the beginning of a negative number. No flag has a digit or a point as its short name.
var negativeNumber = regexp.MustCompile(`^-\.?\d`)

// allowNegativeNumbers returns a command line in which the flag parser reads a negative number as an argument: the flags
// come first, and the arguments follow "--". The first argument of a command is a name, so a number there remains an error.
func allowNegativeNumbers(root *cobra.Command, args []string) []string {
	cmd, rest, err := root.Find(args)
	if err != nil || cmd.HasSubCommands() || cmd.Name() == "run" { // run passes its arguments to a program
		return args
	}
	var flags, operands []string
	found := false
	for len(rest) > 0 {
		arg := rest[0]
		rest = rest[1:]
		switch {
		case arg == "--":
			operands, rest = append(operands, rest...), nil
		case len(operands) > 0 && negativeNumber.MatchString(arg):
			operands, found = append(operands, arg), true
		case arg == "-" || !strings.HasPrefix(arg, "-"):
			operands = append(operands, arg)
		case !needsValue(cmd.Flags(), arg):
			flags = append(flags, arg)
		case len(rest) == 0:
			flags = append(flags, arg)
			return slices.Concat(commandWords(cmd), flags) // The parser reports the missing value.
		default:
			flags, rest = append(flags, arg, rest[0]), rest[1:]
		}
	}
	if !found {
		return args
	}
	return slices.Concat(commandWords(cmd), flags, []string{"--"}, operands)
}

// commandWords returns the words that select a command, without the name of the program.
func commandWords(cmd *cobra.Command) []string { return strings.Fields(cmd.CommandPath())[1:] }

// needsValue reports whether the word after arg, such as "--ttl" or "-o", is the value of that flag.
func needsValue(flags *pflag.FlagSet, arg string) bool {
	if name, long := strings.CutPrefix(arg, "--"); long {
		f := flags.Lookup(name)
		return f != nil && f.NoOptDefVal == ""
	}
	for i := 1; i < len(arg); i++ {
		if f := flags.ShorthandLookup(arg[i : i+1]); f == nil || f.NoOptDefVal == "" {
			return f != nil && i == len(arg)-1
		}
	}
	return false
}
