// Package literal parses the values that users write in flags, variables, files and query
// parameters: numbers, sizes, durations, rates and dates. A value has the same meaning wherever it
// is written.
//
// Each function accepts the usual spellings of a value, and ignores surrounding white space and, in
// units and keywords, letter case. It rejects what could mean two values, such as 1,000 or
// 01/02/2026. Its errors say which form is expected and complete a sentence such as "capacity: …".
// All functions are safe for concurrent use.
package literal
