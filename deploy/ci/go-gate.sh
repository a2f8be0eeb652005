#!/usr/bin/env bash
# Runs the Go benchmarks of one package in a base commit and in the working tree, and prints the verdict as Markdown (docs/gate.md).
# Usage: go-gate.sh BASE_COMMIT PACKAGE_FOLDER [flags of flamelake gate]
#   BENCH       the benchmarks to run, as for go test -bench. Default: all
#   BENCHTIME   about how much CPU time one run of one benchmark takes. Default: 500ms
#   ITERATIONS  one number of iterations for all benchmarks, in place of BENCHTIME
#   RUNS        of each benchmark in each build, before the first verdict. Default: 10
#   BUDGET      how long undecided benchmarks get more runs. Default: 30m
#   OUT         a new folder that keeps the profiles, and old.txt and new.txt for benchstat
# The exit code is that of flamelake gate, or 1 if a build or a run fails.
set -euo pipefail

base=${1:?give the base commit}
package=${2:?give the folder of the package}
shift 2
scratch=$(mktemp -d)
trap 'git worktree remove --force "$scratch/tree" 2>/dev/null || true; rm -rf "$scratch"' EXIT
git worktree add --quiet --detach "$scratch/tree" "$base" || exit 1
old_folder=$scratch/tree/$(git rev-parse --show-prefix)$package
benchtime=${BENCHTIME:-500ms}
out=${OUT:-$scratch/out}
mkdir "$out" "$out/old" "$out/new" || exit 1
out=$(cd "$out" && pwd)

# Benchmarks expect to run in the folder of their package.
enter() { if [ "$1" = old ]; then cd "$old_folder"; else cd "$package"; fi; }

# Usage: run_benchmarks BUILD PATTERN [flags]
run_benchmarks() { (enter "$1" && "$scratch/$1.test" -test.run='^$' -test.bench="$2" "${@:3}" </dev/null); }

# Prints the name and the iterations of each benchmark in Go's output. A benchmark can print other text between them.
list_iterations() {
  awk '/^Benchmark/ { name = $1 } { for (at = 3; at <= NF; at++) if ($at == "ns/op") print name, $(at - 2) }'
}

# Turns a name such as BenchmarkSort/n=10 into a pattern that matches no other benchmark.
to_pattern() { sed -e 's/[][\\.*+?(){}|^$]/\\&/g' -e 's,/,$/^,g' -e 's/.*/^&$/' <<<"$1"; }

# Usage: fit_to_cpu_time BUILD NAME ITERATIONS. Go chooses iterations by elapsed time, which leaves few samples on a busy machine.
# This prints as many as take BENCHTIME of CPU time, but at most 20 times more, because some benchmarks mostly wait.
fit_to_cpu_time() {
  local TIMEFORMAT='%U %S' LC_ALL=C
  { time run_benchmarks "$1" "$(to_pattern "$2")" -test.benchtime="$3x" -test.cpu=1 >/dev/null 2>&1; } 2>&1 |
    awk -v wanted="$benchtime" -v iterations="$3" '{
      seconds = wanted * (wanted ~ /ms$/ ? 0.001 : wanted ~ /m$/ ? 60 : wanted ~ /[0-9]s$/ ? 1 : 0)
      factor = seconds / ($1 + $2 + 0.001)
      printf "%.0f\n", iterations * (factor < 1 ? 1 : factor > 20 ? 20 : factor)
    }'
}

# One trial run of each build lists its benchmarks, and shows how many iterations fit into the time.
for build in old new; do
  (enter "$build" && go test -c -trimpath -o "$scratch/$build.test" .) >&2 || exit 1
  trial_time=$benchtime
  if [ -n "${ITERATIONS:-}" ]; then trial_time=1x; fi
  # With one CPU, Go does not append the number of CPUs to the names.
  run_benchmarks "$build" "${BENCH:-.}" -test.benchtime="$trial_time" -test.cpu=1 >"$scratch/trial" || { cat "$scratch/trial" >&2; exit 1; }
  list_iterations <"$scratch/trial" | while read -r name iterations; do
    echo "$name ${ITERATIONS:-$(fit_to_cpu_time "$build" "$name" "$iterations")}"
  done >"$scratch/$build.list"
done

# Both builds get the same iterations: in the same time, a slower build would do less work and cost the same.
# The smaller number counts, so that a much slower build does not hold up the job.
sort -k1,1 -k2,2n "$scratch/old.list" "$scratch/new.list" | awk '!seen[$1]++' >"$scratch/plan"
if [ ! -s "$scratch/plan" ]; then echo "no benchmark of $package matches ${BENCH:-.}" >&2; exit 1; fi

# flamelake gate calls this for each run, with BUILD, BENCHMARK and PROFILE set.
# Each run has a process of its own, so that its profile also has the garbage collection that it causes.
# shellcheck disable=SC2153 # BUILD comes from flamelake gate.
record_run() {
  local name iterations
  grep -qxF -- "$BENCHMARK" <(cut -d' ' -f1 "$scratch/$BUILD.list") || return 0
  while read -r name iterations; do
    [ "$name" != "$BENCHMARK" ] || break
  done <"$scratch/plan"
  run_benchmarks "$BUILD" "$(to_pattern "$name")" -test.benchtime="${iterations}x" -test.cpuprofile="$PROFILE" | tee -a "$out/$BUILD.txt"
}
{
  declare -p scratch out package old_folder
  declare -f enter run_benchmarks to_pattern record_run
  echo 'set -o pipefail; record_run'
} >"$scratch/record.sh"

benchmarks=()
while read -r name _; do benchmarks+=(--benchmark "$name"); done <"$scratch/plan"
# shellcheck disable=SC2016 # The shell that flamelake starts expands the variable.
RECORD=$scratch/record.sh flamelake gate "$out/old" "$out/new" --record 'bash "$RECORD"' "${benchmarks[@]}" \
  --runs "${RUNS:-10}" --budget "${BUDGET:-30m}" "$@"
