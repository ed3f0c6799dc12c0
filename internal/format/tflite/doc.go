// Package tflite reads small dense networks from .tflite files, so that a forecaster trained in
// TensorFlow can be used directly. It supports float32 chains of FULLY_CONNECTED, RELU, LOGISTIC,
// TANH and arithmetic with constants, with eight inputs (mlrefill.Features) and one output. It
// rejects everything else with an error that names the reason.
//
// The file is not trusted: every offset, length and shape in the FlatBuffer is checked before
// use, sizes are limited, and weights must be finite. The official FlatBuffers runtime does not
// check offsets and panics on damaged files; therefore this package has its own reader, for the
// few features that the format uses.
//
// A [Network] never changes after Parse and is safe for concurrent use.
package tflite
