package main

import (
	"encoding/json"
	"maps"
	"strings"
)

type object = map[string]any

func (p platform) npmName() string { return registryName + "-" + p.npmSystem + "-" + p.npmCPU }

// npmVersion has no plus sign. npm drops what follows one, so a rehearsal would look like its release.
func (b *build) npmVersion() string { return strings.ReplaceAll(b.version, "+", "-") }

func (b *build) writeNPMBinary(p platform, files tree) error {
	content := tree{p.binary(): files[p.binary()], ownLicense: files[ownLicense], otherLicenses: files[otherLicenses]}
	return b.writeNPM(p.npmName(), content, object{"os": []string{p.npmSystem}, "cpu": []string{p.npmCPU}, "preferUnplugged": true})
}

func (b *build) writeNPMLauncher() error {
	files := tree{}
	if err := files.read(map[string]string{"clawd.js": "deploy/dist/clawd.js", "README.md": "deploy/dist/README.md", ownLicense: ownLicense}); err != nil {
		return err
	}
	binaries := object{}
	for _, p := range platforms {
		binaries[p.npmName()] = b.npmVersion()
	}
	return b.writeNPM(registryName, files, object{"bin": object{"clawd": "clawd.js"}, "engines": object{"node": ">=18"}, "optionalDependencies": binaries})
}

func (b *build) writeNPM(name string, files tree, fields object) (err error) {
	maps.Copy(fields, object{"name": name, "version": b.npmVersion(), "description": summary, "homepage": homepage, "license": "Apache-2.0"})
	if files["package.json"], err = json.MarshalIndent(fields, "", "  "); err != nil {
		return err
	}
	archive, err := files.tarGz("package/", b.time)
	if err != nil {
		return err
	}
	return tree{name + "-" + b.npmVersion() + ".tgz": archive}.write(b.out)
}
