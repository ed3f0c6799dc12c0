package discovery

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"

	"github.com/openclaw/clawd/internal/platform/awsconfig"
)

// awsEvery is how often EC2 is asked when peers are known. It costs one call a
// node, and is what brings two halves together that started apart.
const awsEvery = time.Minute

// awsTimeout bounds one lookup: metadata, credentials and all pages.
const awsTimeout = 20 * time.Second

// ec2Tags finds the instances of a region that carry all of some tags. The AWS
// SDK finds the region and the credentials; the one call to EC2 is our own,
// since the SDK's EC2 client is larger than the rest of clawd.
type ec2Tags struct {
	item   string
	tags   []tag
	region string // empty: the SDK finds it
	port   int
	env    Environment

	mu     sync.Mutex
	config *aws.Config // nil until the SDK found a region
}

type tag struct{ key, value string }

var regionName = regexp.MustCompile(`^[a-z]{2,4}(-[a-z]+)+-[0-9]$`)

// newAWS reads aws:tag=KEY:VALUE[,tag=…][,region=…][,port=…]. The value is what
// follows the last colon, since keys of AWS's own have colons, too.
func newAWS(item string, env Environment) (Source, error) {
	a := &ec2Tags{item: item, port: DefaultPort, env: env}
	for _, argument := range strings.Split(strings.TrimPrefix(item, kindAWS), ",") {
		if err := a.set(argument); err != nil {
			return nil, fmt.Errorf("join %q: %w", item, err)
		}
	}
	if len(a.tags) == 0 {
		return nil, fmt.Errorf("join %q: want aws:tag=KEY:VALUE", item)
	}
	return a, nil
}

func (a *ec2Tags) set(argument string) error {
	key, value, _ := strings.Cut(argument, "=")
	switch key {
	case "tag":
		at := strings.LastIndexByte(value, ':')
		if at <= 0 || at == len(value)-1 || len(value) > 128+1+256 {
			return fmt.Errorf("tag %q: want KEY:VALUE", value)
		}
		a.tags = append(a.tags, tag{value[:at], value[at+1:]})
	case "region":
		if !regionName.MatchString(value) {
			return fmt.Errorf("region %q: want a name such as eu-central-1", value)
		}
		a.region = value
	case "port":
		port, err := strconv.ParseUint(value, 10, 16)
		if err != nil || port == 0 {
			return fmt.Errorf("port %q: want a number between 1 and 65535", value)
		}
		a.port = int(port)
	default:
		return fmt.Errorf("unknown argument %q: want tag, region or port", key)
	}
	return nil
}

func (a *ec2Tags) Every() time.Duration { return awsEvery }
func (a *ec2Tags) String() string       { return a.item }

// Addresses asks EC2 for the private addresses of the instances.
func (a *ec2Tags) Addresses(ctx context.Context) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, awsTimeout)
	defer cancel()
	list, err := a.describe(ctx)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", a.item, err)
	}
	for i, ip := range list {
		list[i] = net.JoinHostPort(ip, strconv.Itoa(a.port))
	}
	return list, nil
}

func (a *ec2Tags) describe(ctx context.Context) ([]string, error) {
	cfg, err := a.load(ctx)
	if err != nil {
		return nil, err
	}
	c := ec2{
		http: cfg.HTTPClient, now: a.env.Now, region: cfg.Region, credentials: cfg.Credentials,
		endpoint: cmp.Or(a.env.Getenv("AWS_ENDPOINT_URL_EC2"), a.env.Getenv("AWS_ENDPOINT_URL"), ec2URL(cfg.Region)),
	}
	return c.privateAddresses(ctx, a.tags)
}

// load returns the region and the credentials, and keeps them once it has a region.
func (a *ec2Tags) load(ctx context.Context) (*aws.Config, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.config != nil {
		return a.config, nil
	}
	cfg, err := awsconfig.Load(ctx, a.region)
	if err != nil {
		return nil, fmt.Errorf("AWS settings: %w; outside of AWS add region=NAME to the join address and set AWS_ACCESS_KEY_ID and "+
			"AWS_SECRET_ACCESS_KEY", err)
	}
	if !regionName.MatchString(cfg.Region) {
		return nil, fmt.Errorf("region %q: add region=NAME to the join address, or set AWS_REGION", cfg.Region)
	}
	a.config = &cfg
	return a.config, nil
}

// ec2URL is the public endpoint of EC2 in a region.
func ec2URL(region string) string { return "https://" + awsconfig.Host("ec2", region) }
