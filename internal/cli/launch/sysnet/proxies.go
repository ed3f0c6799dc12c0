package sysnet

import (
	"cmp"
	"net"
	"strings"
)

// Proxies are the proxies in System Settings.
type Proxies struct {
	// HTTP and HTTPS are URLs, or "". Exceptions has the form of NO_PROXY.
	HTTP, HTTPS, Exceptions string
	// SkipsSimpleHosts exempts the hosts without a dot.
	SkipsSimpleHosts bool
	// HasScript reports that a script (PAC) chooses the proxy.
	HasScript bool
}

// Proxies returns the settings of the current network. Their names are in Apple's
// SCSchemaDefinitions.h.
func (s System) Proxies() Proxies {
	if s == nil {
		return Proxies{}
	}
	text, _ := s(nil, "/usr/sbin/scutil", "--proxy") // After an error, connections are direct.
	values := map[string]string{}
	var open, exceptions []string
	for line := range strings.Lines(string(text)) {
		line = strings.TrimSpace(line)
		switch name, value, _ := strings.Cut(line, " : "); {
		case strings.HasSuffix(line, "{"):
			open = append(open, name)
		case line == "}" && len(open) > 0:
			open = open[:len(open)-1]
		case len(open) == 1: // Deeper levels have the settings of single interfaces.
			values[name] = value
		case len(open) == 2 && open[1] == "ExceptionsList":
			exceptions = append(exceptions, completeNetwork(value))
		}
	}
	address := func(kind, scheme string) string {
		if values[kind+"Enable"] != "1" || values[kind+"Proxy"] == "" {
			return ""
		}
		return scheme + "://" + net.JoinHostPort(values[kind+"Proxy"], values[kind+"Port"])
	}
	socks := address("SOCKS", "socks5")
	return Proxies{
		HTTP:             cmp.Or(address("HTTP", "http"), socks),
		HTTPS:            cmp.Or(address("HTTPS", "http"), socks),
		Exceptions:       strings.Join(exceptions, ","),
		SkipsSimpleHosts: values["ExcludeSimpleHostnames"] == "1",
		HasScript:        values["ProxyAutoConfigEnable"] == "1",
	}
}

// completeNetwork turns 169.254/16 into 169.254.0.0/16.
func completeNetwork(entry string) string {
	address, bits, isNetwork := strings.Cut(entry, "/")
	if !isNetwork || strings.Contains(address, ":") {
		return entry
	}
	return address + strings.Repeat(".0", max(3-strings.Count(address, "."), 0)) + "/" + bits
}
