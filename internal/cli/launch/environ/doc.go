// Package environ reads the variables and the files from which programs take their settings.
//
// A file that is missing or cannot be read counts as empty. The package writes nothing.
package environ
