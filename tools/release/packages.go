package main

import (
	"compress/gzip"
	"errors"
	"strings"
	"time"
)

// unitDirs has the place of systemd's units in each format. The packages of Debian 12 still use /lib.
var unitDirs = map[string]string{"deb": "/lib/systemd/system", "rpm": "/usr/lib/systemd/system"}

// writePackages has nfpm write the packages for the platforms with Linux.
func (b *build) writePackages(chosen []platform, help tree) (err error) {
	files := tree{}
	for name, content := range help {
		if strings.HasPrefix(name, "man/") {
			files[name+".gz"] = compress(content, gzip.BestCompression)
		} else {
			files[name] = content
		}
	}
	values := map[string]string{"STAGE": b.stage, "VERSION": b.version, "DATE": b.time.Format(time.RFC3339)}
	files["changelog.yaml"], err = fill("deploy/package/changelog.yaml", values)
	shared := map[string]string{"share/prometheus": "deploy/prometheus", "share/grafana": "deploy/grafana", "share/openapi.yaml": "api/openapi.yaml"}
	if err := errors.Join(err, files.read(shared), files.write(b.stage)); err != nil {
		return err
	}
	for _, p := range chosen {
		if p.system != "linux" {
			continue
		}
		values["ARCH"] = p.architecture
		if values["BINARY"], err = b.compile(p.system, p.architecture); err != nil {
			return err
		}
		for format := range strings.FieldsSeq(b.formats) {
			values["UNIT_DIR"] = unitDirs[format]
			config, err := fill("deploy/package/nfpm.yaml", values) // nfpm itself fills only a few fields.
			if err := errors.Join(err, tree{"nfpm.yaml": config}.write(b.stage)); err != nil {
				return err
			}
			if _, err := b.run(nil, b.nfpm, "package", "--config", b.stage+"/nfpm.yaml", "--packager", format, "--target", b.out+"/"); err != nil {
				return err
			}
		}
	}
	return nil
}
