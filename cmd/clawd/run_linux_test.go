//go:build !otheros

package main

import (
	"net/http"
	"net/url"
	"testing"
)

func TestKilledRunLeavesNothingBehind(t *testing.T) {
	u := newRunUser(t)
	r := u.start("--budget", "2/run")
	r.expect(200)
	must(r.cmd.Process.Kill())
	r.awaitKeeper()
	u.contains(u.clawd(0, "usage", "bot", "--addr", "run"), "1 USD")
}

func TestRunServesABrowserOfItsUser(t *testing.T) {
	n := newInternet(t)
	r := n.start("--budget", "1/day")
	proxy, err := url.Parse(r.vars["HTTPS_PROXY"])
	must(err)
	browser := r.transport()
	browser.Proxy = http.ProxyURL(&url.URL{Scheme: "http", Host: proxy.Host})
	for _, host := range []string{"git.test", "api.openai.com"} {
		if _, err := postThrough(browser, "https://"+host+"/v1/chat/completions", "Bearer sk-own", dollarCall); err != nil {
			t.Errorf("%s: %v", host, err)
		}
	}
	n.contains(r.end(), "$1.00 of $1.00 today in 1 call")
}
