# The Debian and Red Hat packages, built with https://nfpm.goreleaser.com. The release command sets
# the environment variables.
name: coflux-node
arch: ${ARCH}
platform: linux
version: ${RELEASE}
section: utils
priority: optional
maintainer: coflux-node maintainers <maintainers@coflux-node.invalid>
description: |
  A workflow engine without a server.
  Teams write plain Python, and each of their machines runs one node.
license: Apache-2.0 AND BSD-2-Clause AND BSD-3-Clause AND ISC AND MIT AND MPL-2.0
umask: 0o022
overrides:
  deb:
    depends: [adduser]
    recommends: [python3]
  rpm:
    depends: [shadow-utils]
    recommends: [python3]
contents:
  - {src: "${BUILD_DIR}/coflux", dst: /usr/bin/coflux, expand: true, file_info: {mode: 0755}}
  - {src: coflux, dst: /usr/bin/coflux-node, type: symlink}
  - {src: cmd/internal/dev/release/system/coflux-node.service, dst: /usr/lib/systemd/system/coflux-node.service, file_info: {mode: 0644}}
  - {src: cmd/internal/dev/release/system/node.toml, dst: /etc/coflux/node.toml, type: config|noreplace, file_info: {mode: 0644}}
  - {src: cmd/internal/dev/release/system/needrestart.conf, dst: /etc/needrestart/conf.d/coflux-node.conf, type: config|noreplace, packager: deb, file_info: {mode: 0644}}
  - {src: cmd/coflux/completion/bash, dst: /usr/share/bash-completion/completions/coflux, file_info: {mode: 0644}}
  - {src: cmd/coflux/completion/zsh, dst: /usr/share/zsh/vendor-completions/_coflux, packager: deb, file_info: {mode: 0644}}
  - {src: cmd/coflux/completion/zsh, dst: /usr/share/zsh/site-functions/_coflux, packager: rpm, file_info: {mode: 0644}}
  - {src: cmd/coflux/completion/fish, dst: /usr/share/fish/vendor_completions.d/coflux.fish, file_info: {mode: 0644}}
  - {src: LICENSE, dst: /usr/share/doc/coflux-node/copyright, packager: deb, file_info: {mode: 0644}}
  # Minimal systems drop most of /usr/share/doc on installation.
  - {src: LICENSE, dst: /usr/share/licenses/coflux-node/LICENSE, file_info: {mode: 0644}}
  - {src: THIRD_PARTY_NOTICES.txt, dst: /usr/share/licenses/coflux-node/THIRD_PARTY_NOTICES.txt, file_info: {mode: 0644}}
  - {src: README.md, dst: /usr/share/doc/coflux-node/README.md, file_info: {mode: 0644}}
scripts:
  postinstall: cmd/internal/dev/release/system/postinstall.sh
  preremove: cmd/internal/dev/release/system/preremove.sh
  postremove: cmd/internal/dev/release/system/postremove.sh
