// Package translate converts errors and values between the terms of the replica and those of the API. It has no state.
package translate
