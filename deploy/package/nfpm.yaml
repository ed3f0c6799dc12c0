# .deb and .rpm by nfpm; tools/release fills in the variables and makes what is under ${STAGE}.
name: clawd
arch: ${ARCH}
platform: linux
version: ${VERSION}
version_schema: semver
release: "1"
section: net
priority: optional
maintainer: OpenClaw <clawd@openclaw.example>
vendor: OpenClaw
homepage: https://github.com/openclaw/clawd
license: Apache-2.0
description: |
  rate limiter and key-value store for AI agents
  clawd answers "may this agent have these tokens now?" from memory, keeps
  its facts on disk and converges with its peers. Every node is an equal:
  there is no leader, no quorum and no database beside it.

contents:
  - {src: "${BINARY}", dst: /usr/bin/clawd, file_info: {mode: 0755}}
  - {src: deploy/systemd/clawd.service, dst: "${UNIT_DIR}/clawd.service", file_info: {mode: 0644}}
  - {src: deploy/systemd/clawd.sysusers, dst: /usr/lib/sysusers.d/clawd.conf, file_info: {mode: 0644}}
  - {src: deploy/package/clawd.yaml, dst: /etc/clawd/clawd.yaml, type: config|noreplace, file_info: {mode: 0644}}
  - {src: "${STAGE}/man/*.1.gz", dst: /usr/share/man/man1/, file_info: {mode: 0644}}
  - {src: "${STAGE}/completions/clawd.bash", dst: /usr/share/bash-completion/completions/clawd, file_info: {mode: 0644}}
  - {src: "${STAGE}/completions/clawd.zsh", dst: /usr/share/zsh/vendor-completions/_clawd, file_info: {mode: 0644}, packager: deb}
  - {src: "${STAGE}/completions/clawd.zsh", dst: /usr/share/zsh/site-functions/_clawd, file_info: {mode: 0644}, packager: rpm}
  - {src: "${STAGE}/completions/clawd.fish", dst: /usr/share/fish/vendor_completions.d/clawd.fish, file_info: {mode: 0644}}
  - {src: deploy/systemd/credentials.conf, dst: /usr/share/doc/clawd/examples/credentials.conf, file_info: {mode: 0644}}
  - {src: deploy/systemd/gateway.conf, dst: /usr/share/doc/clawd/examples/gateway.conf, file_info: {mode: 0644}}
  - {src: deploy/package/copyright, dst: /usr/share/doc/clawd/copyright, file_info: {mode: 0644}}
  - {src: deploy/package/lintian-overrides, dst: /usr/share/lintian/overrides/clawd, file_info: {mode: 0644}, packager: deb}
  - {src: "${STAGE}/share/", dst: /usr/share/clawd, type: tree}

changelog: ${STAGE}/changelog.yaml

scripts:
  preinstall: deploy/package/scripts/preinstall.sh
  postinstall: deploy/package/scripts/postinstall.sh
  preremove: deploy/package/scripts/preremove.sh
  postremove: deploy/package/scripts/postremove.sh

overrides:
  deb:
    recommends: [ca-certificates]
  rpm:
    recommends: [ca-certificates]
deb:
  compression: xz
