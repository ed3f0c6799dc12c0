package load

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"strconv"
)

// Agents returns requests for one token each. They cycle through n agents named prefix-00000 and so on, in an order
// without locality: any n consecutive requests reach all agents. fields are additional header lines.
func Agents(prefix string, n int, fields ...string) func(uint64) []byte {
	requests := make([][]byte, n)
	for i := range requests {
		requests[i] = Consume(fmt.Sprintf("%s-%05d", prefix, i), fields...)
	}
	stride := strideFor(n)
	return func(i uint64) []byte { return requests[i%uint64(n)*stride%uint64(n)] }
}

// Number stands for the number of an agent in the template of Random.
const Number = "#######"

// Random returns copies of a request in which a random number below n replaces Number. It allocates
// nothing for a request, because garbage collections of the generator would count as latency.
func Random(template []byte, n int, seed uint64) func(uint64) []byte {
	request := bytes.Clone(template)
	digits := request[bytes.Index(request, []byte(Number)):][:len(Number)]
	random := rand.New(rand.NewPCG(seed, 0))
	return func(uint64) []byte {
		number := random.IntN(n)
		for i := len(digits) - 1; i >= 0; i-- {
			digits[i] = byte('0' + number%10)
			number /= 10
		}
		return request
	}
}

// Consume returns the request of an agent for one token. fields are additional header lines.
func Consume(agent string, fields ...string) []byte {
	more := ""
	for _, f := range fields {
		more += f + "\r\n"
	}
	const body = `{"tokens":1}`
	return []byte("POST /v1/agents/" + agent + "/consume HTTP/1.1\r\nHost: bench\r\n" + more +
		"Content-Type: application/json\r\nContent-Length: " + strconv.Itoa(len(body)) + "\r\n\r\n" + body)
}

// strideFor returns a number near the golden section of n that is coprime to n.
func strideFor(n int) uint64 {
	s := max(1, n*618/1000)
	for gcd(s, n) != 1 {
		s++
	}
	return uint64(s)
}

func gcd(a, b int) int {
	for b != 0 {
		a, b = b, a%b
	}
	return a
}
