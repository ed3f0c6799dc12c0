package s3

import (
	"bytes"
	"cmp"
	"context"
	"crypto/md5" //nolint:gosec // S3 requires this checksum for buckets with Object Lock
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/aws/smithy-go/encoding/httpbinding"

	"github.com/openclaw/clawd/internal/platform/awsconfig"
)

const (
	// silence is how long a request may take, or a download may pause.
	silence    = 5 * time.Minute
	attempts   = 4
	firstPause = 200 * time.Millisecond // before the second attempt; it then grows fourfold
	maxAnswer  = 8 << 20
)

// Bucket is a client of one bucket.
type Bucket struct {
	url    url.URL
	config aws.Config
}

// Open returns the client of a bucket, with the settings of the environment. With AWS_ENDPOINT_URL_S3 or
// AWS_ENDPOINT_URL, it calls that server instead of AWS.
func Open(ctx context.Context, name string) (*Bucket, error) {
	endpoint, region := cmp.Or(os.Getenv("AWS_ENDPOINT_URL_S3"), os.Getenv("AWS_ENDPOINT_URL")), ""
	if endpoint != "" { // other servers rarely have regions, and their clients have no metadata service to ask
		region = cmp.Or(os.Getenv("AWS_REGION"), os.Getenv("AWS_DEFAULT_REGION"), "us-east-1")
	}
	config, err := awsconfig.Load(ctx, region)
	if err != nil {
		return nil, fmt.Errorf("AWS settings: %w; outside of AWS, set AWS_REGION, AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY", err)
	}
	if config.Region == "" {
		return nil, errors.New("the region of the bucket is unknown: set AWS_REGION")
	}
	if endpoint == "" && config.BaseEndpoint != nil {
		endpoint = *config.BaseEndpoint
	}
	return newBucket(name, endpoint, config)
}

func newBucket(name, endpoint string, config aws.Config) (*Bucket, error) {
	b := &Bucket{url: url.URL{Scheme: "https", Host: awsconfig.Host("s3", config.Region), Path: "/" + name}, config: config}
	switch {
	case endpoint != "":
		u, err := url.Parse(endpoint)
		if err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" {
			return nil, errors.New("the endpoint of S3 is not a URL: set AWS_ENDPOINT_URL_S3 to one such as https://s3.example.com")
		}
		b.url = url.URL{Scheme: u.Scheme, Host: u.Host, Path: strings.TrimRight(u.Path, "/") + "/" + name}
	case !strings.Contains(name, "."): // the certificate of S3 does not cover host names with further dots
		b.url.Host, b.url.Path = name+"."+b.url.Host, ""
	}
	return b, nil
}

// request is one call. Its body is in memory, so that it can be signed and repeated.
type request struct {
	action string // the permission that it needs
	method string
	key    string
	query  url.Values
	body   []byte
}

// Error is a refusal of S3.
type Error struct {
	XMLName xml.Name `xml:"Error"`
	Code    string   `xml:"Code"`
	Message string   `xml:"Message"`

	status int
	remedy string
}

func (e *Error) Error() string {
	return strings.TrimSuffix(fmt.Sprintf("%s: %.200s", e.Code, e.Message), ": ") + e.remedy
}

// temporary reports whether another attempt may succeed.
func (e *Error) temporary() bool {
	return e.status >= http.StatusInternalServerError || e.status == http.StatusOK || e.status == http.StatusTooManyRequests ||
		e.Code == "RequestTimeout" || e.Code == "ExpiredToken"
}

// retry calls attempt until it succeeds, fails for good, or has failed too often.
func (b *Bucket) retry(ctx context.Context, r *request, attempt func() error) error {
	for n, pause := 1, firstPause; ; n, pause = n+1, 4*pause {
		err := attempt()
		if err == nil {
			return nil
		}
		var refusal *Error
		refused := errors.As(err, &refusal)
		if cache, ok := b.config.Credentials.(*aws.CredentialsCache); ok && refused && refusal.Code == "ExpiredToken" {
			cache.Invalidate()
		}
		if n < attempts && (!refused || refusal.temporary()) {
			select {
			case <-time.After(pause):
				continue
			case <-ctx.Done():
			}
		}
		return fmt.Errorf("%s: %w", r.action, err)
	}
}

// call sends a request, decodes the answer into out unless that is nil, and returns the entity tag.
func (b *Bucket) call(ctx context.Context, r *request, out any) (etag string, err error) {
	err = b.retry(ctx, r, func() error {
		ctx, cancel := context.WithTimeout(ctx, silence)
		defer cancel()
		resp, err := b.send(ctx, r)
		if err != nil {
			return err
		}
		text, err := io.ReadAll(io.LimitReader(resp.Body, maxAnswer))
		if err := errors.Join(err, resp.Body.Close()); err != nil {
			return err
		}
		// S3 can send the status 200 before it knows the result.
		if late := (&Error{status: resp.StatusCode}); xml.Unmarshal(text, late) == nil {
			return late
		}
		etag = resp.Header.Get("ETag")
		if out == nil {
			return nil
		}
		if err := xml.Unmarshal(text, out); err != nil {
			return fmt.Errorf("the response is not one of S3: %w", err)
		}
		return nil
	})
	return etag, err
}

// send makes one attempt. The caller closes the body of the response.
func (b *Bucket) send(ctx context.Context, r *request) (*http.Response, error) {
	u := b.url
	if r.key != "" || u.Path == "" {
		u.Path += "/" + r.key
	}
	u.RawPath, u.RawQuery = httpbinding.EscapePath(u.Path, false), r.query.Encode()
	req, err := http.NewRequestWithContext(ctx, r.method, u.String(), bytes.NewReader(r.body))
	if err != nil {
		return nil, err
	}
	sum := sha256.Sum256(r.body)
	hash := hex.EncodeToString(sum[:])
	req.Header.Set("X-Amz-Content-Sha256", hash)
	if r.method == http.MethodPut {
		sum := md5.Sum(r.body) //nolint:gosec // see the import
		req.Header.Set("Content-MD5", base64.StdEncoding.EncodeToString(sum[:]))
	}
	keys, err := b.config.Credentials.Retrieve(ctx)
	if err != nil {
		return nil, fmt.Errorf("AWS credentials: %w", err)
	}
	signer := v4.NewSigner(func(o *v4.SignerOptions) { o.DisableURIPathEscaping = true }) // S3 signs the path as it is sent
	if err := signer.SignHTTP(ctx, keys, req, hash, "s3", b.config.Region, time.Now()); err != nil {
		return nil, err
	}
	resp, err := b.config.HTTPClient.Do(req)
	if err != nil || resp.StatusCode < http.StatusMultipleChoices {
		return resp, err
	}
	defer resp.Body.Close()
	return nil, b.refusal(r, resp)
}

func (b *Bucket) refusal(r *request, resp *http.Response) *Error {
	e := &Error{Code: resp.Status, status: resp.StatusCode}
	_ = xml.NewDecoder(io.LimitReader(resp.Body, maxAnswer)).Decode(e) // without a body, the status is the error
	if region := resp.Header.Get("X-Amz-Bucket-Region"); region != "" && region != b.config.Region {
		e.remedy = "; set AWS_REGION to " + region
	} else if e.Code == "AccessDenied" {
		e.remedy = "; grant " + r.action
	}
	return e
}

// Object is an entry of a listing.
type Object struct {
	Key  string `xml:"Key"`
	Size int64  `xml:"Size"`
}

// List calls visit with the objects whose keys begin with prefix and have no slash after it.
func (b *Bucket) List(ctx context.Context, prefix string, visit func(Object)) error {
	query := url.Values{"list-type": {"2"}, "prefix": {prefix}, "delimiter": {"/"}}
	for {
		var page struct {
			XMLName xml.Name `xml:"ListBucketResult"`
			Objects []Object `xml:"Contents"`
			Next    string   `xml:"NextContinuationToken"`
		}
		if _, err := b.call(ctx, &request{action: "s3:ListBucket", method: http.MethodGet, query: query}, &page); err != nil {
			return err
		}
		for _, o := range page.Objects {
			visit(o)
		}
		if page.Next == "" || page.Next == query.Get("continuation-token") {
			return nil
		}
		query.Set("continuation-token", page.Next)
	}
}

// Delete deletes an object, if it exists.
func (b *Bucket) Delete(ctx context.Context, key string) error {
	_, err := b.call(ctx, &request{action: "s3:DeleteObject", method: http.MethodDelete, key: key}, nil)
	return err
}

// Get returns the content of an object. The caller closes it.
func (b *Bucket) Get(ctx context.Context, key string) (io.ReadCloser, error) {
	ctx, cancel := context.WithCancel(ctx)
	d := &download{cancel: cancel, watchdog: time.AfterFunc(silence, cancel)}
	r := &request{action: "s3:GetObject", method: http.MethodGet, key: key}
	err := b.retry(ctx, r, func() error {
		resp, err := b.send(ctx, r)
		if err == nil {
			d.body = resp.Body
		}
		return err
	})
	if err != nil {
		d.watchdog.Stop()
		cancel()
		return nil, err
	}
	return d, nil
}

// download is a body whose request ends when the server falls silent.
type download struct {
	body     io.ReadCloser
	cancel   context.CancelFunc
	watchdog *time.Timer
}

func (d *download) Read(p []byte) (int, error) {
	d.watchdog.Reset(silence)
	return d.body.Read(p)
}

func (d *download) Close() error {
	defer d.cancel()
	d.watchdog.Stop()
	return d.body.Close()
}
