package sidecar

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	signer "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/aws/aws-sdk-go-v2/config"

	"github.com/openclaw/clawd/internal/format/textfile"
)

// minCallerSecret is the least number of characters after the ID of Settings.CallerKey.
const minCallerSecret = 32

// NewCallerKey returns a random value for Settings.CallerKey. It has the form of an API key, so that logs mask it.
func NewCallerKey() string {
	var id [8]byte
	_, _ = rand.Read(id[:]) // never fails
	return keyPrefix + hex.EncodeToString(id[:]) + "_" + (rand.Text() + rand.Text())[:43]
}

func isCallerKey(key string) bool {
	rest, ok := strings.CutPrefix(key, keyPrefix)
	return ok && startsWithID(rest) && len(rest) > idDigits+minCallerSecret && strings.Trim(rest, nameCharacters) == ""
}

// credential proves to an upstream who pays. It is safe for concurrent use.
type credential interface {
	// authorise adds the proof to a request that is otherwise complete. header is where the upstream expects a key.
	authorise(r *http.Request, header string, body []byte) error
}

// parseCredential reads env:VARIABLE, file:PATH or aws[:REGION].
func parseCredential(u *upstream, source string) (credential, error) {
	switch kind, name, _ := strings.Cut(source, ":"); {
	case kind == "env" && name != "":
		return &secret{read: func() (string, error) { return textfile.Getenv(name), nil }}, nil
	case kind == "file" && name != "":
		return &secret{read: func() (string, error) { return textfile.ReadValue(name) }}, nil
	case kind == "aws":
		region := cmp.Or(name, regionInHost.FindString(u.url.Hostname()))
		return &awsSigner{region: region, followsHost: name == "", signer: signer.NewSigner()}, nil
	}
	return nil, fmt.Errorf("the credential of the upstream %s has no valid source: use env:VARIABLE, file:PATH or aws[:REGION]", u.name)
}

// secretLife is how long a secret is used before its source is read again.
const secretLife = time.Second

var errNoSecret = errors.New("its source is empty or has more than one word: set it to the provider's key")

// secret is a provider's API key.
type secret struct {
	read func() (string, error)

	mu     sync.Mutex
	value  string
	readAt time.Time
}

// current returns the key. While a file is being replaced, the previous key stays in use.
func (s *secret) current(now time.Time) (string, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.value != "" && now.Sub(s.readAt) < secretLife {
		return s.value, nil
	}
	value, err := s.read()
	if err == nil && (value == "" || strings.ContainsFunc(value, func(r rune) bool { return r <= ' ' || r > '~' })) {
		err = errNoSecret
	}
	s.readAt = now
	if err == nil {
		s.value = value
	} else if s.value == "" {
		return "", err
	}
	return s.value, nil
}

func (s *secret) authorise(r *http.Request, header string, _ []byte) error {
	value, err := s.current(time.Now())
	if header == authorization {
		value = "Bearer " + value
	}
	r.Header[header] = []string{value}
	return err
}

var regionInHost = regexp.MustCompile(`\b[a-z]{2,4}(-gov|-iso[a-z]?)?-(north|south|east|west|central)+-\d\b`)

// awsSigner signs calls of Bedrock with the credential chain of the AWS SDK. It loads the chain at the first call, because that
// may take a request to the metadata service.
type awsSigner struct {
	signer      *signer.Signer
	followsHost bool // a region in the host of a request takes precedence

	mu     sync.Mutex
	region string // "" = that of the AWS settings
	chain  aws.CredentialsProvider
}

func (a *awsSigner) load(ctx context.Context) (aws.CredentialsProvider, string, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.chain == nil {
		settings, err := config.LoadDefaultConfig(ctx, config.WithRegion(a.region), config.WithDefaultRegion("us-east-1"))
		if err != nil {
			return nil, "", err
		}
		a.chain, a.region = settings.Credentials, settings.Region
	}
	return a.chain, a.region, nil
}

func (a *awsSigner) authorise(r *http.Request, _ string, body []byte) error {
	chain, region, err := a.load(r.Context())
	if err != nil {
		return fmt.Errorf("AWS settings: %w", err)
	}
	keys, err := chain.Retrieve(r.Context())
	if err != nil {
		return fmt.Errorf("AWS credentials: %w", err)
	}
	if a.followsHost {
		region = cmp.Or(regionInHost.FindString(r.URL.Hostname()), region)
	}
	sum := sha256.Sum256(body)
	return a.signer.SignHTTP(r.Context(), keys, r, hex.EncodeToString(sum[:]), "bedrock", region, time.Now())
}
