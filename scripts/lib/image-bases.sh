#!/usr/bin/env bash
# Provides the base images of deploy/docker/Dockerfile on machines that cannot reach a registry, by assembling them from Debian packages under the
# same names. The distroless image consists only of such packages (github.com/GoogleContainerTools/distroless, cc/README.md). The Rust and Node images
# also get this machine's Rust and Node.
# Usage: scripts/lib/image-bases.sh IMAGE…, where IMAGE is distroless, rust, node or systemd (a bootable Debian). Requires root, buildah and
# debootstrap.
set -euo pipefail
distroless=gcr.io/distroless/cc-debian13:nonroot rust=docker.io/library/rust:1.100-trixie node=docker.io/library/node:26-trixie-slim systemd=localhost/flamelake-systemd
debian_release=trixie
mirror="${DEBIAN_MIRROR:-http://deb.debian.org/debian}"
path=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
scratch="$(mktemp -d)"
trap 'rm -rf "$scratch"' EXIT

have() { buildah inspect --type image "$1" >/dev/null 2>&1 || timeout 60 buildah pull --quiet "$1" >/dev/null 2>&1; }
# Downloads packages of the images' release of Debian into $scratch/debs. This machine may run another release, with another C library.
download() {
  mkdir -p "$scratch/apt/lists/partial"
  echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror $debian_release main" > "$scratch/apt/sources.list"
  local apt=(apt-get -qq -o Dir::Etc::SourceList="$scratch/apt/sources.list" -o Dir::Etc::SourceParts=/dev/null -o Dir::State::Lists="$scratch/apt/lists"
    -o Dir::State::Status=/dev/null -o Dir::Cache="$scratch/apt" -o APT::Sandbox::User=root)
  "${apt[@]}" update
  (cd "$scratch/debs" && "${apt[@]}" download "$@")
}
# The packages are only unpacked: their install scripts do not run, and the image has no shell.
make_distroless() {
  mkdir -p "$scratch/root/etc/ssl/certs" "$scratch/root/tmp" "$scratch/debs"
  download base-files netbase tzdata ca-certificates libc6 libssl3t64 libgcc-s1 libgomp1 libstdc++6
  for deb in "$scratch"/debs/*.deb; do dpkg-deb --fsys-tarfile "$deb" | tar --extract --keep-directory-symlink --directory "$scratch/root"; done
  find "$scratch/root/usr/share/ca-certificates" -name '*.crt' -exec cat {} + > "$scratch/root/etc/ssl/certs/ca-certificates.crt"
  printf 'root:x:0:0:root:/:/sbin/nologin\nnonroot:x:65532:65532:nonroot:/:/sbin/nologin\n' > "$scratch/root/etc/passwd"
  printf 'root:x:0:\nnonroot:x:65532:\n' > "$scratch/root/etc/group"
  chmod 1777 "$scratch/root/tmp"
  commit "$scratch/root" "$distroless" --user 65532 --env PATH="$path" --env SSL_CERT_FILE=/etc/ssl/certs/ca-certificates.crt
}
# Copies this machine's CA certificates and npm settings into the image, because the machine may reach registries through a mirror.
debian() {
  local root="$1"
  debootstrap --variant=minbase --include="ca-certificates,$2" "$debian_release" "$root" "$mirror" >/dev/null
  cp /etc/ssl/certs/ca-certificates.crt "$root/etc/ssl/certs/ca-certificates.crt"
  [ ! -e "$HOME/.npmrc" ] || cp "$HOME/.npmrc" "$root/root/.npmrc"
}
make_rust() {
  debian "$scratch/rust" build-essential,git
  mkdir -p "$scratch/rust/usr/local/cargo" "$scratch/rust/usr/local/rustup/toolchain"
  cp -R "$(rustc --print sysroot)"/{bin,lib} "$scratch/rust/usr/local/rustup/toolchain"
  commit "$scratch/rust" "$rust" --env CARGO_HOME=/usr/local/cargo --env PATH="/usr/local/rustup/toolchain/bin:$path"
}
make_node() {
  debian "$scratch/node" libstdc++6
  mkdir -p "$scratch/node/usr/local/bin" "$scratch/node/usr/local/lib/node_modules"
  cp "$(command -v node)" "$scratch/node/usr/local/bin/node"
  cp -R "$(npm root --global)/npm" "$scratch/node/usr/local/lib/node_modules/npm"
  ln -s ../lib/node_modules/npm/bin/npm-cli.js "$scratch/node/usr/local/bin/npm"
  commit "$scratch/node" "$node" --env PATH="$path" --env NODE_EXTRA_CA_CERTS=/etc/ssl/certs/ca-certificates.crt
}
# This image has no CA certificates on purpose, to show that the server does not require them when it does not use TLS.
make_systemd() {
  debootstrap --variant=minbase --include=systemd,systemd-sysv,dbus "$debian_release" "$scratch/systemd" "$mirror" >/dev/null
  commit "$scratch/systemd" "$systemd" --cmd /sbin/init
}
commit() {
  local root="$1" name="$2" container
  container="$(buildah from --quiet scratch)"
  buildah add --quiet "$container" "$root" / >/dev/null
  buildah config "${@:3}" "$container"
  buildah commit --quiet --rm "$container" "$name" >/dev/null
}
for each in "$@"; do
  have "${!each}" || { echo "image-bases: cannot pull ${!each}, so it is assembled from Debian's packages"; "make_$each"; }
done
