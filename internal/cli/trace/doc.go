// Package trace reads recorded requests: access logs, exports of model gateways, any table with a
// column of times, and the published traces of language model services. [Source.Read] returns a
// [Recording] and reports how it understood the columns.
package trace
