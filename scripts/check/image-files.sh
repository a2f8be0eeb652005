#!/usr/bin/env bash
# Checks the user of an image, and the modes of its files. Usage: image-files.sh docker|podman IMAGE
set -euo pipefail
fail() { echo "image-files: $*"; exit 1; }
container="$("$1" create "$2")"
files="$("$1" export "$container" | tar --list --verbose --numeric-owner --file=-)"
"$1" rm --volumes "$container" >/dev/null
[ "$("$1" image inspect --format '{{.Config.User}}' "$2")" = 65532:65532 ] || fail "the image does not set the numeric user 65532:65532"
! grep -E '^-(..[sS]|.....[sS])' <<<"$files" || fail "the files listed above have the setuid or setgid bit"
! grep -E ' (usr/)?bin/(sh|bash|dash|busybox)$' <<<"$files" || fail "the image has a shell"
grep -qE '^-rwxr-xr-x 0/0 .* usr/bin/flamelake$' <<<"$files" || fail "/usr/bin/flamelake is not owned by root with mode 755"
for name in flamelake.cdx.json LICENSE THIRD-PARTY-LICENSES.txt; do
  grep -qE "^-rw-r--r-- 0/0 .* usr/share/doc/flamelake/$name\$" <<<"$files" || fail "/usr/share/doc/flamelake/$name is missing"
done
grep -qE '^drwxr-xr-x 65532/65532 .* data/$' <<<"$files" || fail "/data is not owned by the server's user (65532) with mode 755"
