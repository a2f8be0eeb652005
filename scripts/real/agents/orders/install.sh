#!/usr/bin/env bash
# Builds the order services $2... in the folder $1, with their agents. It needs Go, Java, Maven, Debian's Python, Node.js with its headers,
# and a C++ compiler.
set -euo pipefail
here="$(cd "$(dirname "$0")" && pwd)" folder="$1"
shift

install_for_node() {
  cp "$here/$stack"/*.js "$folder/$stack"
  npm install --prefix "$folder/$stack" --ignore-scripts --no-audit --no-fund --silent @pyroscope/nodejs@0.7.2 "$@"
}

for name in "$@"; do
  stack="${name#orders-}"
  mkdir -p "$folder/$stack"
  case "$stack" in
    express)
      install_for_node better-sqlite3@12.11.1 express@5.3.0 pino@10.4.0
      [ -e "$folder/express/node_modules/better-sqlite3/build/Release/better_sqlite3.node" ] \
        || npm_config_nodedir="$(node --print 'path.resolve(process.execPath, "../..")')" \
          npm run --prefix "$folder/express/node_modules/better-sqlite3" --silent build-release
      ;;
    koa) install_for_node koa@2 @koa/router@13 ajv@8 lodash@4 ;;
    spring | javalin)
      [ -e "$folder/agent-2.9.2.jar" ] || mvn --quiet --batch-mode dependency:copy -Dartifact=io.pyroscope:agent:2.9.2 "-DoutputDirectory=$folder"
      [ -e "$folder/$stack/lib" ] || mvn --quiet --batch-mode --file "$here/$stack/pom.xml" dependency:copy-dependencies "-DoutputDirectory=$folder/$stack/lib"
      javac -parameters -cp "$folder/$stack/lib/*" -d "$folder/$stack/classes" "$here/$stack/Orders.java"
      ;;
    go | echo) (cd "$here/$stack" && go build -trimpath -buildvcs=false -o "$folder/$name" .) ;;
    django)
      cp "$here/django/django_orders.py" "$folder/orders.py"
      /usr/bin/python3 -m venv "$folder/orders-venv"
      "$folder/orders-venv/bin/pip" install --quiet 'django==5.2.*' 'waitress==3.*' pyroscope-io==2.0.1
      ;;
  esac
done
