package main

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"
	"math/rand/v2"
)

// The generated model is a Llama of one layer that says random words. After each word, it ends its
// answer with a fixed probability, so the lengths of the answers have a geometric distribution.
const (
	modelWidth = 64
	meanAnswer = 150 // tokens
	letters    = "abcdefghijklmnopqrstuvwxyz"
)

// The types of values in a GGUF file, and the types of tokens.
const (
	ggufUint32, ggufInt32, ggufFloat32, ggufString, ggufArray uint32 = 4, 5, 6, 8, 9

	normalToken, unknownToken, controlToken, byteToken int32 = 1, 2, 3, 6
)

// word returns a word of the model, which is one token with the space before it.
func word(i int) string { return letters[i:i+1] + "ab" }

type gguf struct {
	settings, tensors, data   bytes.Buffer
	settingCount, tensorCount uint64
}

func put(b *bytes.Buffer, values ...any) {
	for _, value := range values {
		switch v := value.(type) {
		case string:
			put(b, uint64(len(v)), []byte(v))
		case []string:
			for _, text := range v {
				put(b, text)
			}
		default:
			_ = binary.Write(b, binary.LittleEndian, v) // a buffer takes all values of a fixed size
		}
	}
}

func (g *gguf) set(name string, value ...any) {
	g.settingCount++
	put(&g.settings, name)
	put(&g.settings, value...)
}

// tensor adds a matrix of 32-bit numbers.
func (g *gguf) tensor(name string, columns, rows int, at func(row, column int) float64) {
	g.tensorCount++
	put(&g.tensors, name+".weight", uint32(2), uint64(columns), uint64(rows), uint32(0), uint64(g.data.Len()))
	for i := range rows * columns {
		put(&g.data, float32(at(i/columns, i%columns)))
	}
}

// vocabulary returns the tokens with their types. The words come last.
func vocabulary() (tokens []string, kinds []int32) {
	add := func(text string, kind int32) {
		tokens = append(tokens, text)
		kinds = append(kinds, kind)
	}
	add("<unk>", unknownToken)
	add("<s>", controlToken)
	add("</s>", controlToken)
	for b := range 256 {
		add(fmt.Sprintf("<0x%02X>", b), byteToken)
	}
	add("▁", normalToken)
	for length := 1; length <= len(word(0)); length++ { // the tokenizer reaches a word through its beginnings
		for i := range letters {
			add("▁"+word(i)[:length], normalToken)
		}
	}
	return tokens, kinds
}

// variant is a kind of the generated model.
type variant struct {
	long   bool // its answers reach their maximum
	embeds bool
}

// generateModel returns the model as a GGUF file.
func generateModel(v variant) []byte {
	var g gguf
	tokens, kinds := vocabulary()
	count := uint64(len(tokens))
	g.set("general.architecture", ggufString, "llama")
	g.set("general.file_type", ggufUint32, uint32(0))
	g.set("llama.block_count", ggufUint32, uint32(1))
	g.set("llama.context_length", ggufUint32, uint32(slotContext))
	g.set("llama.embedding_length", ggufUint32, uint32(modelWidth))
	g.set("llama.feed_forward_length", ggufUint32, uint32(4*modelWidth))
	g.set("llama.attention.head_count", ggufUint32, uint32(1))
	g.set("llama.attention.head_count_kv", ggufUint32, uint32(1))
	g.set("llama.attention.layer_norm_rms_epsilon", ggufFloat32, float32(1e-5))
	g.set("tokenizer.ggml.model", ggufString, "llama")
	g.set("tokenizer.ggml.tokens", ggufArray, ggufString, count, tokens)
	g.set("tokenizer.ggml.token_type", ggufArray, ggufInt32, count, kinds)
	g.set("tokenizer.ggml.scores", ggufArray, ggufFloat32, count, make([]float32, count))
	g.set("tokenizer.chat_template", ggufString, "{% for message in messages %}{{ message.content }}{% endfor %}")
	if v.embeds {
		const meanPooling = uint32(1)
		g.set("llama.pooling_type", ggufUint32, meanPooling)
	}
	answer := float64(meanAnswer)
	if v.long {
		answer = 100 * maxTokens
	}
	g.addWeights(len(tokens), answer)

	var file bytes.Buffer
	put(&file, []byte("GGUF"), uint32(3), g.tensorCount, g.settingCount, g.settings.Bytes(), g.tensors.Bytes())
	put(&file, make([]byte, -file.Len()&31), g.data.Bytes())
	return file.Bytes()
}

// addWeights gives each token the same embedding, and the layer too little weight to change it. The
// server still does all its work, but the rows of the output alone choose the next token.
func (g *gguf) addWeights(tokens int, answer float64) {
	const endToken = 2
	random := rand.New(rand.NewPCG(1, 1))
	one := func(int, int) float64 { return 1 }
	noise := func(int, int) float64 { return random.NormFloat64() / 1000 }
	g.tensor("token_embd", modelWidth, tokens, one)
	for _, name := range []string{"output_norm", "blk.0.attn_norm", "blk.0.ffn_norm"} {
		g.tensor(name, modelWidth, 1, one)
	}
	for _, name := range []string{"q", "k", "v", "output"} {
		g.tensor("blk.0.attn_"+name, modelWidth, modelWidth, noise)
	}
	g.tensor("blk.0.ffn_gate", modelWidth, 4*modelWidth, noise)
	g.tensor("blk.0.ffn_up", modelWidth, 4*modelWidth, noise)
	g.tensor("blk.0.ffn_down", 4*modelWidth, modelWidth, noise)
	g.tensor("output", modelWidth, tokens, func(token, _ int) float64 {
		switch {
		case token >= tokens-len(letters):
			return 0
		case token == endToken:
			return math.Log(float64(len(letters))/answer) / modelWidth
		}
		return -1
	})
}
