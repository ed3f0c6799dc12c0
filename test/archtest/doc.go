// Package archtest tests the structure of the repository: which package may import which, which packages are pure, where
// the large dependencies may be imported, and which package names are too vague. Each rule is one subtest, and a failure
// says what is allowed.
//
// A failure is a question for review: the table in rules.go may change, in a commit that gives the reason.
//
// The package only parses source files, including tests and all build tags, so it also judges a tree that does not
// compile.
package archtest
