#!/usr/bin/env bash
# Builds the order services in the folder $1, with their agents. It needs Go, Java, Maven, Node.js with its headers, and a C++ compiler.
set -euo pipefail
here="$(cd "$(dirname "$0")" && pwd)" folder="$1"
mkdir -p "$folder/express" "$folder/spring"

cp "$here"/express/*.js "$folder/express"
[ -e "$folder/express/node_modules/better-sqlite3/build/Release/better_sqlite3.node" ] || {
  npm install --prefix "$folder/express" --ignore-scripts --no-audit --no-fund --silent \
    @pyroscope/nodejs@0.6.4 better-sqlite3@12.11.1 express@5.3.0 pino@10.4.0
  npm_config_nodedir="$(node --print 'path.resolve(process.execPath, "../..")')" \
    npm run --prefix "$folder/express/node_modules/better-sqlite3" --silent build-release
}

[ -e "$folder/agent-2.9.2.jar" ] || mvn --quiet --batch-mode dependency:copy -Dartifact=io.pyroscope:agent:2.9.2 "-DoutputDirectory=$folder"
[ -e "$folder/spring/lib" ] || mvn --quiet --batch-mode --file "$here/spring/pom.xml" dependency:copy-dependencies "-DoutputDirectory=$folder/spring/lib"
javac -parameters -cp "$folder/spring/lib/*" -d "$folder/spring/classes" "$here/spring/Orders.java"

(cd "$here/go" && go build -trimpath -buildvcs=false -o "$folder/orders-go" .)
