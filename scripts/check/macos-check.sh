#!/usr/bin/env bash
# Type-checks the server for macOS on Apple silicon, from Linux. Zig compiles the C dependencies. The server is neither linked nor run.
# Arguments replace `-p flamelake`, e.g. `macos-check.sh -p flamelake-runtime`.
set -euo pipefail
cd "$(dirname "$0")/../.."
target=aarch64-apple-darwin
folder="${FLAMELAKE_MACOS_CHECK:-$HOME/.cache/flamelake/macos-check}"

rustup target add "$target"
if ! "$folder/venv/bin/python" -c 'import ziglang' 2>/dev/null; then
  python3 -m venv "$folder/venv"
  "$folder/venv/bin/pip" install --quiet 'ziglang>=0.15,<0.16'
fi
zig="$("$folder/venv/bin/python" -c 'import ziglang; print(ziglang.__path__[0])')/zig"

# Build scripts select the target with the flags of Apple's compiler, which Zig does not accept.
cat > "$folder/cc" <<'WRAPPER'
#!/usr/bin/env bash
arguments=()
while [ $# -gt 0 ]; do
  case "$1" in
    -arch | -target | -isysroot) shift ;;
    --target=* | -mmacosx-version-min=* | -gfull) ;;
    *) arguments+=("$1") ;;
  esac
  shift
done
exec "$ZIG" cc -target aarch64-macos -fno-sanitize=undefined -idirafter "$SDKROOT/missing-headers" "${arguments[@]}"
WRAPPER
cat > "$folder/ar" <<'WRAPPER'
#!/usr/bin/env bash
exec "$ZIG" ar "$@"
WRAPPER
chmod +x "$folder/cc" "$folder/ar"

# jemalloc includes this header of Apple's SDK, which Zig lacks. It uses nothing from it on macOS, so an empty file is enough.
mkdir -p "$folder/missing-headers/sys"
: > "$folder/missing-headers/sys/syscall.h"

export ZIG="$zig"
export CC_aarch64_apple_darwin="$folder/cc"
export AR_aarch64_apple_darwin="$folder/ar"
# jemalloc's configure script reads only this name.
export AR="$folder/ar"
# Without these, build scripts call Apple's xcrun. Zig brings its own headers.
export SDKROOT="$folder"
export MACOSX_DEPLOYMENT_TARGET=11.0

[ $# -gt 0 ] || set -- -p flamelake
cargo check --keep-going --locked --target "$target" --target-dir "$folder/target" "$@"
