#!/usr/bin/env bash
# Installs the Debian package on a disposable machine with systemd. It must start nothing by itself, serve once it is enabled, and stop when it is removed.
set -euo pipefail
expect_stopped() { if systemctl is-active --quiet flamelake; then echo "deb-test: the service runs $1"; exit 1; fi; }
apt-get install --yes "$1"
expect_stopped "after the installation"
systemctl enable --now flamelake
timeout 60 sh -c 'until flamelake canary --once --wait 1s; do sleep 1; done'
apt-get remove --yes flamelake
expect_stopped "after the removal"
