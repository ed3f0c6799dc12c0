package s3

import (
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"time"
)

// An upload has one part in memory. S3 accepts 10,000 parts of at least 5 MiB, so the size doubles after each
// partsPerSize of them: 256 MiB are the largest part, and 800 GiB the largest object.
const (
	partBytes    = 8 << 20
	partsPerSize = 1700
	maxParts     = 10_000
	abortTimeout = 5 * time.Second
	putObject    = "s3:PutObject"
)

// Put stores what write writes as an object. If write or S3 fails, no object appears.
func (b *Bucket) Put(ctx context.Context, key string, write func(io.Writer) error) error {
	u := &upload{call: func(r *request, out any) (string, error) {
		r.key = key
		return b.call(ctx, r, out)
	}}
	err := write(u)
	if err == nil {
		err = u.finish()
	}
	if err != nil && u.id != "" { // S3 keeps the parts, and charges for them
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), abortTimeout)
		defer cancel()
		abort := &request{action: "s3:AbortMultipartUpload", method: http.MethodDelete, key: key, query: url.Values{"uploadId": {u.id}}}
		_, abortErr := b.call(ctx, abort, nil)
		err = errors.Join(err, abortErr)
	}
	return err
}

// upload sends a small object in one request, and a large one in parts.
type upload struct {
	call    func(r *request, out any) (etag string, err error)
	pending []byte
	id      string // empty before the first part
	parts   []part
}

type part struct {
	PartNumber int
	ETag       string
}

func (u *upload) Write(p []byte) (written int, err error) {
	for len(p) > 0 {
		size := partBytes << (len(u.parts) / partsPerSize)
		if len(u.pending) == size {
			if err := u.sendPart(); err != nil {
				return written, err
			}
			continue
		}
		if cap(u.pending) < size {
			u.pending = make([]byte, 0, size)
		}
		n := min(len(p), size-len(u.pending))
		u.pending = append(u.pending, p[:n]...)
		p = p[n:]
		written = written + n
	}
	return written, nil
}

func (u *upload) sendPart() error {
	if u.id == "" {
		var begun struct {
			ID string `xml:"UploadId"`
		}
		if _, err := u.call(&request{action: putObject, method: http.MethodPost, query: url.Values{"uploads": {""}}}, &begun); err != nil {
			return err
		}
		if u.id = begun.ID; u.id == "" {
			return errors.New(putObject + ": the response has no upload ID")
		}
	}
	number := len(u.parts) + 1
	if number > maxParts {
		return fmt.Errorf("%s: the object needs more than %d parts", putObject, maxParts)
	}
	query := url.Values{"uploadId": {u.id}, "partNumber": {strconv.Itoa(number)}}
	etag, err := u.call(&request{action: putObject, method: http.MethodPut, query: query, body: u.pending}, nil)
	if err != nil {
		return err
	}
	u.parts, u.pending = append(u.parts, part{number, etag}), u.pending[:0]
	return nil
}

func (u *upload) finish() error {
	if u.id == "" {
		_, err := u.call(&request{action: putObject, method: http.MethodPut, body: u.pending}, nil)
		return err
	}
	if err := u.sendPart(); err != nil {
		return err
	}
	body, err := xml.Marshal(struct {
		XMLName xml.Name `xml:"http://s3.amazonaws.com/doc/2006-03-01/ CompleteMultipartUpload"`
		Parts   []part   `xml:"Part"`
	}{Parts: u.parts})
	if err != nil {
		return err
	}
	var completed struct{} // an answer that breaks off is no success
	_, err = u.call(&request{action: putObject, method: http.MethodPost, query: url.Values{"uploadId": {u.id}}, body: body}, &completed)
	return err
}
