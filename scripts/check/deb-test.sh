#!/usr/bin/env bash
# Installs the Debian package on a disposable machine with systemd. The service must not start on installation, must serve requests once it is
# enabled, and must stop when the package is removed.
set -euo pipefail
expect_stopped() { if systemctl is-active --quiet flamelake; then echo "deb-test: the service is unexpectedly running $1"; exit 1; fi; }
apt-get install --yes "$1"
expect_stopped "after the installation"
systemctl enable --now flamelake
timeout 60 sh -c 'until flamelake canary --once --wait 1s; do sleep 1; done'
apt-get remove --yes flamelake
expect_stopped "after the removal"
