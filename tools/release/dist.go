package main

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
)

const (
	// registryName is the name on PyPI and npm. "clawd" belongs to somebody else there.
	registryName              = "openclaw-clawd"
	homepage                  = "https://github.com/openclaw/clawd"
	summary                   = "Cap what AI agents spend"
	ownLicense, otherLicenses = "LICENSE", "THIRD-PARTY-LICENSES"
)

type platform struct {
	system, architecture string
	npmSystem, npmCPU    string
	wheelTags            string // with dots between them
}

// The binaries for Linux are static, so they run with any C library. Go 1.26 needs macOS 12.
var platforms = []platform{
	{"linux", "amd64", "linux", "x64", "manylinux_2_17_x86_64.musllinux_1_2_x86_64"},
	{"linux", "arm64", "linux", "arm64", "manylinux_2_17_aarch64.musllinux_1_2_aarch64"},
	{"darwin", "amd64", "darwin", "x64", "macosx_12_0_x86_64"},
	{"darwin", "arm64", "darwin", "arm64", "macosx_12_0_arm64"},
	{"windows", "amd64", "win32", "x64", "win_amd64"},
}

func (p platform) String() string { return p.system + "/" + p.architecture }

func (p platform) binary() string {
	if p.system == "windows" {
		return "clawd.exe"
	}
	return "clawd"
}

func choosePlatforms(names string) (chosen []platform, err error) {
	for name := range strings.FieldsSeq(names) {
		at := slices.IndexFunc(platforms, func(p platform) bool { return p.String() == name })
		if at < 0 {
			return nil, fmt.Errorf("%s is not one of the platforms %v", name, platforms)
		}
		chosen = append(chosen, platforms[at])
	}
	if chosen == nil {
		return platforms, nil
	}
	return chosen, nil
}

// writeDist writes the formula only with all platforms, because the formula has their checksums.
func (b *build) writeDist(chosen []platform, help tree) error {
	for _, p := range chosen {
		files := maps.Clone(help)
		if err := b.writeArchive(p, files); err != nil {
			return err
		}
		if err := errors.Join(b.writeWheel(p, files), b.writeNPMBinary(p, files)); err != nil {
			return err
		}
	}
	if err := b.writeNPMLauncher(); err != nil || b.platforms != "" {
		return err
	}
	return b.writeFormula()
}

func (b *build) archiveName(p platform) string {
	return "clawd-" + b.version + "-" + p.system + "-" + p.architecture
}

// writeArchive adds the binary and the licenses to the files. It also writes the bill of materials.
func (b *build) writeArchive(p platform, files tree) error {
	binary, err := b.compile(p.system, p.architecture)
	if err != nil {
		return err
	}
	parts, err := read(binary)
	if err != nil {
		return err
	}
	var licenses, bill bytes.Buffer
	sources := map[string]string{p.binary(): binary, ownLicense: ownLicense, "README.md": "README.md", "CHANGELOG.md": "CHANGELOG.md"}
	if err := errors.Join(files.read(sources), writeLicenses(&licenses, parts), writeSBOM(&bill, parts)); err != nil {
		return err
	}
	files[otherLicenses] = licenses.Bytes()
	name := b.archiveName(p)
	results := tree{name + ".cdx.json": bill.Bytes()}
	if p.system == "windows" {
		results[name+".zip"], err = files.zip(name+"/", b.time)
	} else {
		results[name+".tar.gz"], err = files.tarGz(name+"/", b.time)
	}
	if err != nil {
		return err
	}
	return results.write(b.out)
}

func (b *build) writeFormula() (err error) {
	values := map[string]string{"version": b.version}
	for _, p := range platforms {
		if p.system == "windows" {
			continue
		}
		archive, key := b.archiveName(p)+".tar.gz", p.system+"_"+p.architecture
		values[key+"_url"] = homepage + "/releases/download/v" + b.version + "/" + archive
		if values[key+"_sha256"], err = b.checksum(archive); err != nil {
			return err
		}
	}
	formula, err := fill("deploy/dist/clawd.rb", values)
	if err != nil {
		return err
	}
	return tree{"clawd.rb": formula}.write(b.out)
}
