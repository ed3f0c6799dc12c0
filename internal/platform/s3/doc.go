// Package s3 writes, reads, lists and deletes the objects of one S3 bucket.
//
// The AWS SDK finds the credentials and signs the requests. The seven calls are our own, as the call to EC2 is, so
// that the binary does not contain the SDK's client with all operations of the service.
//
// An object appears complete or not at all. A Bucket is safe for concurrent use.
package s3
