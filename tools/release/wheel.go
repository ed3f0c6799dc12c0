package main

import (
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"
)

var semanticVersion = regexp.MustCompile(`^(\d+\.\d+\.\d+)(?:-(?:(a)lpha|(b)eta|(rc))\.?(\d+))?(\+[a-z\d.]+)?$`)

// pythonVersion returns a version in the normal form of PEP 440, such as 1.0.0rc1 for 1.0.0-rc.1.
func pythonVersion(version string) (string, error) {
	match := semanticVersion.FindStringSubmatch(version)
	if match == nil {
		return "", fmt.Errorf("a wheel cannot have the version %q: use a tag such as v1.2.0 or v1.2.0-rc.1", version)
	}
	return strings.Join(match[1:], ""), nil
}

const wheelMetadata = `Metadata-Version: 2.4
Name: ` + registryName + `
Version: %s
Summary: ` + summary + `
Project-URL: Homepage, ` + homepage + `
License-Expression: Apache-2.0
License-File: ` + ownLicense + `
License-File: ` + otherLicenses + `
Description-Content-Type: text/markdown

%s`

// writeWheel packs the binary as a script. Installers put a script on the PATH as it is, so no
// Python runs before clawd.
func (b *build) writeWheel(p platform, files tree) error {
	version, versionErr := pythonVersion(b.version)
	description, err := os.ReadFile("deploy/dist/README.md")
	if err := errors.Join(versionErr, err); err != nil {
		return err
	}
	name := strings.ReplaceAll(registryName, "-", "_") + "-" + version
	info := name + ".dist-info/"
	format := []byte("Wheel-Version: 1.0\nGenerator: clawd\nRoot-Is-Purelib: false\n")
	for tag := range strings.SplitSeq(p.wheelTags, ".") {
		format = fmt.Appendf(format, "Tag: py3-none-%s\n", tag)
	}
	wheel := tree{
		name + ".data/scripts/" + p.binary(): files[p.binary()],
		info + "licenses/" + ownLicense:      files[ownLicense],
		info + "licenses/" + otherLicenses:   files[otherLicenses],
		info + "METADATA":                    fmt.Appendf(nil, wheelMetadata, version, description),
		info + "WHEEL":                       format,
	}
	var record []byte
	for _, path := range wheel.names() {
		sum := sha256.Sum256(wheel[path])
		record = fmt.Appendf(record, "%s,sha256=%s,%d\n", path, base64.RawURLEncoding.EncodeToString(sum[:]), len(wheel[path]))
	}
	wheel[info+"RECORD"] = fmt.Appendf(record, "%sRECORD,,\n", info)
	archive, err := wheel.zip("", b.time)
	if err != nil {
		return err
	}
	return tree{name + "-py3-none-" + p.wheelTags + ".whl": archive}.write(b.out)
}
