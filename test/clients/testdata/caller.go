// Calls the node at the URL of its argument through the Go client of OpenAPI Generator.
package main

import (
	"context"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"

	api "github.com/GIT_USER_ID/GIT_REPO_ID"
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Panic(err)
	}
	return value
}

func body[T any](value T, _ *http.Response, err error) T { return must(value, err) }

func main() {
	ctx := context.Background()
	config := api.NewConfiguration()
	config.Servers[0].URL = os.Args[1]
	c := api.NewAPIClient(config)

	var request api.ConsumeRequest
	request.SetTokens(900)
	consume := c.LimiterAPI.Consume(ctx, "a").ConsumeRequest(request)
	fmt.Println("remaining", body(consume.Execute()).Remaining)
	_, _, err := consume.Execute()
	fmt.Println("denied by", err.(*api.GenericOpenAPIError).Model().(api.Refusal).Denial.ViolatedPolicies[0])

	var hold api.HoldRequest
	hold.SetTokens(50)
	held := body(c.HoldsAPI.Hold(ctx, "b").HoldRequest(hold).Execute())
	var used api.SettleRequest
	used.SetTokens(20)
	fmt.Println("returned", body(c.HoldsAPI.SettleHold(ctx, held.Id).SettleRequest(used).Execute()).Returned)

	value := must(os.Create("value"))
	must(value.WriteAt([]byte("hello"), 0))
	must(c.StoreAPI.PutKey(ctx, "a/b").Body(value).Execute())
	read := body(c.StoreAPI.GetKey(ctx, "a/b").Execute())
	defer os.Remove(read.Name())
	fmt.Println("value", string(must(io.ReadAll(read))))
}
