#!/usr/bin/env bash
# Packs the built server for the machine that runs this: a release archive and a Debian package, in the folder OUT (default: dist).
# FLAMELAKE_BIN: the server. Needs npm for the SBOM, and dpkg-deb for the package. Same server and same commit, same bytes.
# On macOS it packs only the archive, and needs GNU tar (brew install gnu-tar).
set -euo pipefail
cd "$(dirname "$0")/../.."
out="${1:-dist}"
binary="${FLAMELAKE_BIN:-${CARGO_TARGET_DIR:-$HOME/.cache/flamelake/target}/release/flamelake}"
[ -x "$binary" ] || { echo "package: $binary is missing: make build"; exit 1; }
version="$(scripts/release/version.sh)"
case "$(uname -m)" in
  x86_64) arch=amd64 ;;
  aarch64 | arm64) arch=arm64 ;;
  *) echo "package: no name for $(uname -m)"; exit 1 ;;
esac
case "$(uname -s)" in
  Darwin) system=darwin tar=gtar ;;
  *) system=linux tar=tar ;;
esac
SOURCE_DATE_EPOCH="$(git log -1 --format=%ct)"
export SOURCE_DATE_EPOCH
mkdir -p "$out"
scratch="$(mktemp -d)"
trap 'rm -rf "$scratch"' EXIT
scripts/release/sbom.py > "$scratch/flamelake.cdx.json"

archive="$out/flamelake-v$version-$system-$arch.tar.gz"
folder="$scratch/flamelake-$arch"
mkdir "$folder"
install -m 755 "$binary" "$folder/flamelake"
install -m 644 LICENSE THIRD-PARTY-LICENSES.txt README.md CHANGELOG.md "$scratch/flamelake.cdx.json" "$folder"
if [ "$system" = linux ]; then
  mkdir "$folder/systemd"
  install -m 644 deploy/systemd/*.service "$folder/systemd"
fi
"$tar" --sort=name --owner=0 --group=0 --numeric-owner --mtime="@$SOURCE_DATE_EPOCH" -C "$scratch" -c "flamelake-$arch" | gzip -n > "$archive"
install -m 644 "$scratch/flamelake.cdx.json" "$out/flamelake-v$version-$system-$arch.cdx.json"
echo "package: $archive"
[ "$system" = linux ] || exit 0

command -v dpkg-deb >/dev/null || { echo "package: the Debian package needs dpkg-deb"; exit 1; }
root="$scratch/root"
install -D -m 755 "$binary" "$root/usr/bin/flamelake"
for unit in deploy/systemd/*.service; do install -D -m 644 "$unit" "$root/usr/lib/systemd/system/$(basename "$unit")"; done
install -D -m 644 deploy/debian/flamelake.yaml "$root/etc/flamelake/flamelake.yaml"
install -D -m 644 LICENSE "$root/usr/share/doc/flamelake/copyright"
install -m 644 THIRD-PARTY-LICENSES.txt "$scratch/flamelake.cdx.json" "$root/usr/share/doc/flamelake"
install -d "$root"/usr/share/{bash-completion/completions,zsh/vendor-completions,fish/vendor_completions.d}
"$binary" completions bash > "$root/usr/share/bash-completion/completions/flamelake"
"$binary" completions zsh > "$root/usr/share/zsh/vendor-completions/_flamelake"
"$binary" completions fish > "$root/usr/share/fish/vendor_completions.d/flamelake.fish"
# The newest symbols of the C library that the server asks for.
libc="$(grep -aoE 'GLIBC_2\.[0-9]+' "$binary" | sort -uV | tail -1)"
mkdir "$root/DEBIAN"
install -m 755 deploy/debian/{postinst,prerm,postrm} "$root/DEBIAN"
echo /etc/flamelake/flamelake.yaml > "$root/DEBIAN/conffiles"
homepage=$(python3 scripts/lib/addresses.py)
cat > "$root/DEBIAN/control" <<CONTROL
Package: flamelake
Version: $version
Architecture: $arch
Maintainer: The Flamelake developers
Depends: libc6 (>= ${libc#GLIBC_}), libgcc-s1
Recommends: ca-certificates
Installed-Size: $(du -sk --exclude=DEBIAN "$root" | cut -f1)
Section: database
Priority: optional${homepage:+
Homepage: $homepage}
Description: continuous-profiling database
 Stores profiles that agents push, and answers with flame graphs, differences and
 time series in its own web UI, in Grafana and on the command line. It speaks the
 public API of Grafana Pyroscope.
CONTROL
find "$root" -exec touch --no-dereference --date="@$SOURCE_DATE_EPOCH" {} +
dpkg-deb --root-owner-group -Zxz --build "$root" "$out/flamelake_${version}_$arch.deb" >/dev/null
echo "package: $out/flamelake_${version}_$arch.deb"
