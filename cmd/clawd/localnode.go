package main

import (
	"net"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/pflag"
)

// firstProcessFile has the command line of process 1, which in a container is the node.
const firstProcessFile = "/proc/1/cmdline"

// localSettings returns the settings of the node on this machine: the environment, the
// configuration file and, in a container, the flags of its command. After an error, the result has
// all settings that could be read.
func localSettings() (*config, error) {
	commandLine, _ := os.ReadFile(firstProcessFile) // only Linux has the file
	return settingsWith(serveFlags(string(commandLine)))
}

func settingsWith(flags []string) (*config, error) {
	cfg := &config{}
	set := pflag.NewFlagSet("serve", pflag.ContinueOnError)
	cfg.declare(set)
	if err := set.Parse(flags); err != nil {
		return cfg, err
	}
	return cfg, cfg.load()
}

// serveFlags returns what follows 'clawd serve' in a command line whose words end with a zero
// byte. An init process may precede the command, as with 'docker run --init'.
func serveFlags(commandLine string) []string {
	words := strings.Split(strings.TrimSuffix(commandLine, "\x00"), "\x00")
	for i := 1; i < len(words); i++ {
		if filepath.Base(words[i-1]) == "clawd" && words[i] == "serve" {
			return words[i+1:]
		}
	}
	return nil
}

// localURL returns the URL at which a program on the node's machine reaches the API.
func (s *settings) localURL() string {
	addr := s.http
	host, port, err := net.SplitHostPort(addr)
	listensEverywhere := host == "" || net.ParseIP(host).IsUnspecified()
	if err == nil && listensEverywhere {
		addr = net.JoinHostPort("127.0.0.1", port)
	}
	if s.tlsCert != "" {
		return "https://" + addr
	}
	return "http://" + addr
}
