// Package docs runs the documentation. A fenced block marked "console" in README.md or under docs/ is a session that a
// reader can type. The tests type it on real nodes and compare the output with the page. The README runs in a clean copy of
// the repository, and some guides follow it there.
// All other pages run in an empty directory, with clawd on the PATH.
//
// A block may contain:
//
//	$ command        run by bash; a trailing backslash continues on the next line
//	expected output  compared line by line; "…" stands for any text, a line with only "…" for any number of lines
//
// A command that starts a node (clawd serve …) continues in the background, and the next command runs when the node is
// ready. Each page has its own loopback ports. Commands that only read are repeated until they print what is expected,
// because nodes converge after a moment. A command without expected output only has to succeed.
//
// Other tests check what the pages refer to: links, the commands of clawd and make, and in docs/internals also Go names
// and the paths of files.
package docs
