package tflite

import (
	"errors"
	"fmt"
	"math"
)

// ErrModel is wrapped by all errors of Parse.
var ErrModel = errors.New("tflite: not a usable model")

// Bounds of a network.
const (
	Inputs     = 8 // as returned by mlrefill.Features
	MaxBytes   = 1 << 20
	maxLayers  = 16
	maxWidth   = 256
	maxTensors = 256
)

// Constants of the TensorFlow Lite schema.
const (
	opAdd            = 0
	opFullyConnected = 9
	opLogistic       = 14
	opMul            = 18
	opRelu           = 19
	opTanh           = 28
	opSub            = 41
	opDiv            = 42

	typeFloat32    = 0
	activationNone = 0
	activationRelu = 1
	activationTanh = 4
)

// Network is a chain of dense layers.
type Network struct{ layers []layer }

type layer struct {
	in, out int
	weights []float32 // out rows of in values; nil = only the activation
	bias    []float32 // nil = all 0
	act     func(float32) float32
}

func relu(x float32) float32     { return max(x, 0) }
func tanh(x float32) float32     { return float32(math.Tanh(float64(x))) }
func logistic(x float32) float32 { return float32(1 / (1 + math.Exp(-float64(x)))) }

// Predict returns the output for x. ok is false when the result is NaN or infinite.
func (n *Network) Predict(x *[Inputs]float64) (y float64, ok bool) {
	var a, b [maxWidth]float32
	for i, v := range x {
		a[i] = float32(v)
	}
	from, to := &a, &b
	for i := range n.layers {
		n.layers[i].apply(from, to)
		from, to = to, from
	}
	y = float64(from[0])
	return y, !math.IsNaN(y) && !math.IsInf(y, 0)
}

func (l *layer) apply(x, y *[maxWidth]float32) {
	for o := range l.out {
		sum := x[o]
		if l.weights != nil {
			sum = 0
			if l.bias != nil {
				sum = l.bias[o]
			}
			for i, w := range l.weights[o*l.in : (o+1)*l.in] {
				sum += w * x[i]
			}
		}
		if l.act != nil {
			sum = l.act(sum)
		}
		y[o] = sum
	}
}

// reader decodes a model.
type reader struct {
	flatBuffer
	ops     []int
	buffers []table
	tensors []table
}

// Parse decodes a model. It returns an error that wraps ErrModel when the model is not
// supported or damaged.
func Parse(b []byte) (*Network, error) {
	if len(b) > MaxBytes {
		return nil, unsupported("the file has %d bytes, at most %d are allowed", len(b), MaxBytes)
	}
	if len(b) < 8 || string(b[4:8]) != "TFL3" {
		return nil, unsupported("the file is not a .tflite file")
	}
	r := &reader{flatBuffer: flatBuffer{data: b}}
	graph, err := r.graph()
	if err != nil {
		return nil, err
	}
	return r.network(graph)
}

func unsupported(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrModel, fmt.Sprintf(format, args...))
}

func (r *reader) errDamaged() error { return unsupported("the file is truncated or damaged") }

// graph reads the operators, buffers and tensors of the model, and returns its only subgraph.
func (r *reader) graph() (table, error) {
	model := r.root()
	for _, op := range r.tables(model, 1, maxTensors) {
		r.ops = append(r.ops, r.operator(op))
	}
	graphs := r.tables(model, 2, 1)
	r.buffers = r.tables(model, 4, maxTensors)
	if r.damaged {
		return 0, r.errDamaged()
	}
	if len(graphs) != 1 {
		return 0, unsupported("the model has %d subgraphs, want 1", len(graphs))
	}
	r.tensors = r.tables(graphs[0], 0, maxTensors)
	if r.damaged {
		return 0, r.errDamaged()
	}
	return graphs[0], nil
}

// operator returns the number of a builtin operator. Old files store it in a byte.
func (r *reader) operator(t table) int {
	code := 0
	if at := r.field(t, 3); at != 0 {
		code = r.i32(at)
	}
	if at := r.field(t, 0); at != 0 {
		code = max(code, int(int8(uint8(r.u8(at)))))
	}
	return code
}

func (r *reader) network(graph table) (*Network, error) {
	inputs, outputs := r.ints(graph, 1, maxTensors), r.ints(graph, 2, maxTensors)
	steps := r.tables(graph, 3, maxLayers)
	if r.damaged {
		return nil, r.errDamaged()
	}
	if len(inputs) != 1 || len(outputs) != 1 || len(steps) == 0 {
		return nil, unsupported("the model must have one input, one output and at least one layer")
	}
	at, width := inputs[0], Inputs
	if got, err := r.width(at); err != nil || got != Inputs {
		return nil, errors.Join(unsupported("the input must have %d numbers", Inputs), err)
	}
	n := &Network{}
	for _, step := range steps {
		l, next, err := r.layer(step, at, width)
		if err != nil {
			return nil, err
		}
		n.layers = append(n.layers, l)
		at, width = next, l.out
	}
	if at != outputs[0] || width != 1 {
		return nil, unsupported("the last layer must produce the output, one number")
	}
	return n, nil
}

// layer decodes an operator whose input is the tensor at, with the given width. It also returns
// the output tensor.
func (r *reader) layer(t table, at, width int) (l layer, next int, err error) {
	index := 0
	if p := r.field(t, 0); p != 0 {
		index = r.u32(p)
	}
	in, out := r.ints(t, 1, 4), r.ints(t, 2, 4)
	if r.damaged || index >= len(r.ops) {
		return l, 0, r.errDamaged()
	}
	if len(in) == 0 || len(out) != 1 || in[0] != at {
		return l, 0, unsupported("the layers do not form a chain")
	}
	l = layer{in: width, out: width}
	switch code := r.ops[index]; code {
	case opRelu:
		l.act = relu
	case opLogistic:
		l.act = logistic
	case opTanh:
		l.act = tanh
	case opAdd, opSub, opMul, opDiv:
		if err := r.arithmetic(t, code, in, &l); err != nil {
			return l, 0, err
		}
	case opFullyConnected:
		if err := r.dense(t, in, &l); err != nil {
			return l, 0, err
		}
	default:
		return l, 0, unsupported("operator %d is not supported, want FULLY_CONNECTED, RELU, LOGISTIC, TANH, ADD, SUB, MUL or DIV", code)
	}
	if got, err := r.width(out[0]); err != nil || got != l.out {
		return l, 0, errors.Join(unsupported("a layer of width %d has an output tensor of width %d", l.out, got), err)
	}
	return l, out[0], nil
}

func (r *reader) dense(t table, in []int, l *layer) error {
	if len(in) < 2 || len(in) > 3 {
		return unsupported("a dense layer has %d inputs, want 2 or 3", len(in))
	}
	shape, err := r.shape(in[1])
	if err != nil {
		return err
	}
	if len(shape) != 2 || shape[1] != l.in || shape[0] < 1 || shape[0] > maxWidth {
		return unsupported("a dense layer with %d inputs has weights of shape %v", l.in, shape)
	}
	l.out = shape[0]
	if l.weights, err = r.constant(in[1], l.out*l.in); err != nil {
		return err
	}
	if len(in) == 3 && in[2] >= 0 {
		if l.bias, err = r.constant(in[2], l.out); err != nil {
			return err
		}
	}
	options := r.subtable(t, 4)
	if p := r.field(options, 1); p != 0 && r.u8(p) != 0 {
		return unsupported("shuffled weights are not supported")
	}
	return r.fusedActivation(options, l)
}

// arithmetic decodes an operation with a constant as a dense layer with a diagonal matrix. Keras
// exports Normalization in this way.
func (r *reader) arithmetic(t table, code int, in []int, l *layer) error {
	if len(in) != 2 {
		return unsupported("operator %d has %d inputs, want 2", code, len(in))
	}
	shape, err := r.shape(in[1])
	if err != nil {
		return err
	}
	size := l.in
	if len(shape) == 0 || shape[len(shape)-1] == 1 {
		size = 1
	}
	values, err := r.constant(in[1], size)
	if err != nil {
		return err
	}
	l.weights = make([]float32, l.in*l.in)
	l.bias = make([]float32, l.in)
	for i := range l.in {
		factor := float32(1)
		switch value := values[i%size]; code {
		case opAdd:
			l.bias[i] = value
		case opSub:
			l.bias[i] = -value
		case opMul:
			factor = value
		case opDiv:
			factor = 1 / value
		}
		l.weights[i*l.in+i] = factor
	}
	return r.fusedActivation(r.subtable(t, 4), l)
}

func (r *reader) fusedActivation(options table, l *layer) error {
	if p := r.field(options, 0); p != 0 {
		switch code := r.u8(p); code {
		case activationNone:
		case activationRelu:
			l.act = relu
		case activationTanh:
			l.act = tanh
		default:
			return unsupported("fused activation %d is not supported, want RELU or TANH", code)
		}
	}
	if r.damaged {
		return r.errDamaged()
	}
	return nil
}

// shape returns the shape of a float32 tensor.
func (r *reader) shape(tensor int) ([]int, error) {
	if tensor < 0 || tensor >= len(r.tensors) {
		return nil, r.errDamaged()
	}
	t := r.tensors[tensor]
	if p := r.field(t, 1); p != 0 && r.u8(p) != typeFloat32 {
		return nil, unsupported("a tensor is not float32")
	}
	shape := r.ints(t, 0, 4)
	if r.damaged {
		return nil, r.errDamaged()
	}
	return shape, nil
}

// width returns the last dimension of a tensor.
func (r *reader) width(tensor int) (int, error) {
	shape, err := r.shape(tensor)
	if err != nil {
		return 0, err
	}
	if len(shape) == 0 {
		return 0, unsupported("a tensor has no shape")
	}
	return shape[len(shape)-1], nil
}

// constant reads the n values of a constant tensor.
func (r *reader) constant(tensor, n int) ([]float32, error) {
	if _, err := r.shape(tensor); err != nil {
		return nil, err
	}
	buffer := 0
	if p := r.field(r.tensors[tensor], 2); p != 0 {
		buffer = r.u32(p)
	}
	if r.damaged || buffer >= len(r.buffers) {
		return nil, r.errDamaged()
	}
	list := r.floats(r.buffers[buffer], 0, n)
	if r.damaged {
		return nil, unsupported("a tensor of %d numbers has data of another size", n)
	}
	for _, v := range list {
		if v != v || math.IsInf(float64(v), 0) {
			return nil, unsupported("invalid weight %v", v)
		}
	}
	return list, nil
}
