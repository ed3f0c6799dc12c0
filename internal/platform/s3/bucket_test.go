package s3

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
)

// test/aws tests the calls against moto. These tests cover what moto never does.

// scripted returns a bucket whose server answers with respond, and the requests so far.
func scripted(t *testing.T, respond func(w http.ResponseWriter, request string, nth int)) (*Bucket, func() []string) {
	t.Helper()
	var mu sync.Mutex
	var requests []string
	count := make(map[string]int)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		mu.Lock()
		defer mu.Unlock()
		request := r.Method + " " + r.RequestURI
		requests = append(requests, request)
		count[request]++
		if strings.HasSuffix(request, "?uploads=") {
			_, _ = io.WriteString(w, "<InitiateMultipartUploadResult><UploadId>u</UploadId></InitiateMultipartUploadResult>")
			return
		}
		respond(w, request, count[request])
	}))
	t.Cleanup(server.Close)
	b, err := newBucket("b", server.URL, aws.Config{Region: "eu-central-1", Credentials: madeUpKeys, HTTPClient: server.Client()})
	if err != nil {
		t.Fatal(err)
	}
	return b, func() []string {
		mu.Lock()
		defer mu.Unlock()
		return slices.Clone(requests)
	}
}

var madeUpKeys = aws.CredentialsProviderFunc(func(context.Context) (aws.Credentials, error) {
	return aws.Credentials{AccessKeyID: "id", SecretAccessKey: "secret"}, nil
})

func twoParts(w io.Writer) error {
	_, err := w.Write(make([]byte, partBytes+1))
	return err
}

func TestTemporaryFailuresAreRetried(t *testing.T) {
	t.Parallel()
	b, requests := scripted(t, func(w http.ResponseWriter, request string, nth int) {
		switch {
		case strings.Contains(request, "partNumber=2") && nth == 1:
			w.WriteHeader(http.StatusServiceUnavailable)
		case strings.HasPrefix(request, "POST") && nth == 1:
			_, _ = io.WriteString(w, "<Error><Code>InternalError</Code></Error>") // with the status 200
		case strings.HasPrefix(request, "POST"):
			_, _ = io.WriteString(w, "<CompleteMultipartUploadResult/>")
		}
	})
	if err := b.Put(t.Context(), "a b+c", twoParts); err != nil {
		t.Fatal(err)
	}
	const object = " /b/a%20b%2Bc?"
	want := []string{
		"POST" + object + "uploads=", "PUT" + object + "partNumber=1&uploadId=u", "PUT" + object + "partNumber=2&uploadId=u",
		"PUT" + object + "partNumber=2&uploadId=u", "POST" + object + "uploadId=u", "POST" + object + "uploadId=u",
	}
	if got := requests(); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestAFailedUploadIsAborted(t *testing.T) {
	t.Parallel()
	b, requests := scripted(t, func(http.ResponseWriter, string, int) {})
	err := b.Put(t.Context(), "k", func(w io.Writer) error { return errors.Join(twoParts(w), io.ErrUnexpectedEOF) })
	want := []string{"POST /b/k?uploads=", "PUT /b/k?partNumber=1&uploadId=u", "DELETE /b/k?uploadId=u"}
	if got := requests(); !errors.Is(err, io.ErrUnexpectedEOF) || !slices.Equal(got, want) {
		t.Errorf("got %v and %q, want %q", err, got, want)
	}
}

func TestARefusalNamesItsRemedy(t *testing.T) {
	t.Parallel()
	b, requests := scripted(t, func(w http.ResponseWriter, _ string, _ int) {
		w.Header().Set("X-Amz-Bucket-Region", "us-west-2")
		w.WriteHeader(http.StatusMovedPermanently)
	})
	_, err := b.Get(t.Context(), "k")
	if err == nil || !strings.Contains(err.Error(), "set AWS_REGION to us-west-2") || len(requests()) != 1 {
		t.Errorf("got %v after %q", err, requests())
	}
}

func TestListFollowsPages(t *testing.T) {
	t.Parallel()
	b, _ := scripted(t, func(w http.ResponseWriter, request string, _ int) {
		page := "<Contents><Key>p/1</Key><Size>7</Size></Contents><NextContinuationToken>t</NextContinuationToken>"
		if strings.Contains(request, "continuation-token=t") {
			page = "<Contents><Key>p/2</Key><Size>8</Size></Contents>"
		}
		_, _ = io.WriteString(w, "<ListBucketResult>"+page+"</ListBucketResult>")
	})
	var got []Object
	err := b.List(t.Context(), "p/", func(o Object) { got = append(got, o) })
	if err != nil || !slices.Equal(got, []Object{{"p/1", 7}, {"p/2", 8}}) {
		t.Errorf("got %v, %v", got, err)
	}
}

func TestAddressesOfBuckets(t *testing.T) {
	for _, c := range []struct{ name, region, endpoint, want string }{
		{"b", "eu-central-1", "", "https://b.s3.eu-central-1.amazonaws.com"},
		{"b.example.com", "cn-north-1", "", "https://s3.cn-north-1.amazonaws.com.cn/b.example.com"},
		{"b", "us-east-1", "http://127.0.0.1:9000/s3/", "http://127.0.0.1:9000/s3/b"},
	} {
		if b, err := newBucket(c.name, c.endpoint, aws.Config{Region: c.region}); err != nil || b.url.String() != c.want {
			t.Errorf("%+v: got %v, %v", c, b, err)
		}
	}
}
