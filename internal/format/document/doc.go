// Package document reads YAML and JSON files that users write, and says where an error is.
//
// [Parse] returns a tree of [Value] in which a scalar is the text as it was written: the name 2.10
// stays 2.10, and 010 is a number only where a number is expected. JSON is read by the rules of JSON.
// [File.Decode] converts a value to a Go type with JSON tags. It rejects members that are unknown,
// written in the wrong case or given twice, and reads numbers, dates and durations by the rules of
// package literal. Every error is an [*Error] with the file, the line and the field.
//
// Time and memory are proportional to the size of the file. All functions are safe for concurrent use.
package document
