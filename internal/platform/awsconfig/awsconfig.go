// Package awsconfig finds the region and the credentials for calls to AWS. It is safe for concurrent use.
package awsconfig

import (
	"context"
	"net/http"
	"net/netip"
	"net/url"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/smithy-go/logging"
)

// Load asks the SDK for region and credentials: environment, shared files, roles of ECS, EKS and the
// instance. The SDK renews credentials that expire. A region that is not empty overrides its sources.
func Load(ctx context.Context, region string) (aws.Config, error) {
	return config.LoadDefaultConfig(ctx,
		config.WithHTTPClient(client()), config.WithEC2IMDSRegion(), config.WithRetryMaxAttempts(1), config.WithRegion(region),
		config.WithLogger(logging.Nop{}), // what matters is in the errors
	)
}

// client is the SDK's own, which honours AWS_CA_BUNDLE. It uses the proxy of the
// environment except for the metadata of this machine.
func client() *awshttp.BuildableClient {
	return awshttp.NewBuildableClient().WithTransportOptions(func(t *http.Transport) {
		t.Proxy = func(req *http.Request) (*url.URL, error) {
			if ip, err := netip.ParseAddr(req.URL.Hostname()); err == nil && ip.IsLinkLocalUnicast() {
				return nil, nil //nolint:nilnil // nil means that there is none
			}
			return http.ProxyFromEnvironment(req)
		}
		t.DisableKeepAlives = true // calls are rare or large
	})
}

// Host is the public endpoint of a service in a region. China and the European Sovereign Cloud have
// domains of their own.
func Host(service, region string) string {
	domain := "amazonaws.com"
	switch {
	case strings.HasPrefix(region, "cn-"):
		domain = "amazonaws.com.cn"
	case strings.HasPrefix(region, "eusc-"):
		domain = "amazonaws.eu"
	}
	return service + "." + region + "." + domain
}
