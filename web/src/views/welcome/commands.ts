// The commands and snippets with which a user sends the first profile.

/** Joins lines of code. A false condition in place of a line leaves that line out. */
const code = (...lines: (string | false)[]): string => lines.filter((line) => line !== false).join('\n');

/**
 * Returns the commands for each way of sending profiles. `url` is the address of the server. If it `needsToken`, they
 * have the word `TOKEN` in its place.
 */
export function commands(url: string, tenant: string, needsToken = false): { name: string; text: string }[] {
  const hasTenant = tenant !== '';
  const header =
    (hasTenant ? ` -H 'X-Scope-OrgID: ${tenant}'` : '') + (needsToken ? " -H 'Authorization: Bearer TOKEN'" : '');
  const server = hasTenant ? `--url ${url} --tenant '${tenant}'` : `--url ${url}`;
  const tokenOfCommand = needsToken && 'export FLAMELAKE_TOKEN=TOKEN';
  const datadogUrl = hasTenant || needsToken ? url.replace('//', `//${tenant}:TOKEN@`) : url;
  const texts = {
    curl: code(
      `printf 'main;work;encode 30\\nmain;work;send 12\\n' \\`,
      `  | curl -s${header} --data-binary @- \\`,
      `    "${url}/ingest?name=my-app&format=folded&sampleRate=100"`,
    ),
    'flamelake scrape': code(
      '# a Go program that imports net/http/pprof',
      tokenOfCommand,
      `flamelake scrape http://localhost:6060 --label service_name=my-app ${server}`,
    ),
    'flamelake push': code(
      '# pprof, JFR, perf script, .cpuprofile, cProfile, callgrind and more',
      tokenOfCommand,
      `flamelake push cpu.pb.gz --label service_name=my-app ${server}`,
    ),
    Python: code(
      '# pip install pyroscope-io',
      'import pyroscope',
      '',
      'pyroscope.configure(',
      '    application_name="my-app",',
      `    server_address="${url}",`,
      hasTenant && `    tenant_id="${tenant}",`,
      needsToken && '    basic_auth_username="agent",',
      needsToken && '    basic_auth_password="TOKEN",',
      ')',
    ),
    Go: code(
      '// go get github.com/grafana/pyroscope-go',
      'import "github.com/grafana/pyroscope-go"',
      '',
      'pyroscope.Start(pyroscope.Config{',
      '\tApplicationName: "my-app",',
      `\tServerAddress:   "${url}",`,
      hasTenant && `\tTenantID:        "${tenant}",`,
      needsToken && '\n\tBasicAuthUser:     "agent",',
      needsToken && '\tBasicAuthPassword: "TOKEN",',
      '})',
    ),
    Java: code(
      '# the agent: io.pyroscope:agent on Maven Central',
      'export PYROSCOPE_APPLICATION_NAME=my-app',
      `export PYROSCOPE_SERVER_ADDRESS=${url}`,
      hasTenant && `export PYROSCOPE_TENANT_ID=${tenant}`,
      needsToken && 'export PYROSCOPE_BASIC_AUTH_USER=agent PYROSCOPE_BASIC_AUTH_PASSWORD=TOKEN',
      'java -javaagent:pyroscope.jar -jar app.jar',
    ),
    'Node.js': code(
      '// npm install @pyroscope/nodejs',
      "const Pyroscope = require('@pyroscope/nodejs')",
      '',
      'Pyroscope.init({',
      "  appName: 'my-app',",
      `  serverAddress: '${url}',`,
      hasTenant && `  tenantID: '${tenant}',`,
      needsToken && "  basicAuthUser: 'agent',",
      needsToken && "  basicAuthPassword: 'TOKEN',",
      '})',
      'Pyroscope.start()',
    ),
    Ruby: code(
      '# gem install pyroscope',
      "require 'pyroscope'",
      '',
      'Pyroscope.configure do |config|',
      "  config.application_name = 'my-app'",
      `  config.server_address = '${url}'`,
      hasTenant && `  config.tenant_id = '${tenant}'`,
      needsToken && "  config.basic_auth_username = 'agent'",
      needsToken && "  config.basic_auth_password = 'TOKEN'",
      'end',
    ),
    'Rust, C': code(
      'perf record -e cpu-clock -F 99 --call-graph dwarf ./my-app',
      tokenOfCommand,
      `perf script | flamelake push - --label service_name=my-app ${server}`,
    ),
    '.NET, PHP': code(
      "# with Datadog's profiler installed",
      'export DD_PROFILING_ENABLED=1 DD_SERVICE=my-app',
      `export DD_TRACE_AGENT_URL='${datadogUrl}'`,
    ),
  };
  return Object.entries(texts).map(([name, text]) => ({ name, text }));
}
