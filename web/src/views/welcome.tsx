// The page of a server without profiles, which explains how to send the first one.

import { useEffect, useState } from 'react';
import { stats } from '../data/api';
import { copy } from '../data/share';
import { usePage } from '../data/state';
import { recentTenants } from '../data/auth';
import { OF_SERVICE } from '../data/url';
import { Icon } from '../ui/icons';
import { RefusedHint } from '../ui/refusals';

const POLL_MS = 2000;

/** Returns the commands for each way of sending profiles. `url` is the address of the server. */
export function commands(url: string, tenant: string): { name: string; text: string }[] {
  const header = tenant ? ` -H 'X-Scope-OrgID: ${tenant}'` : '';
  const server = `--url ${url}${tenant ? ` --tenant '${tenant}'` : ''}`;
  return [
    {
      name: 'curl',
      text: `printf 'main;work;encode 30\\nmain;work;send 12\\n' \\\n  | curl -s${header} --data-binary @- \\\n    "${url}/ingest?name=my-app&format=folded&sampleRate=100"`,
    },
    {
      name: 'flamelake scrape',
      text: `# a Go program that imports net/http/pprof\nflamelake scrape http://localhost:6060 --label service_name=my-app ${server}`,
    },
    {
      name: 'flamelake push',
      text: `# pprof, JFR, perf script, .cpuprofile, cProfile, callgrind and more\nflamelake push cpu.pb.gz --label service_name=my-app ${server}`,
    },
    {
      name: 'Python',
      text: `# pip install pyroscope-io\nimport pyroscope\n\npyroscope.configure(\n    application_name="my-app",\n    server_address="${url}",${tenant ? `\n    tenant_id="${tenant}",` : ''}\n)`,
    },
    {
      name: 'Go',
      text: `// go get github.com/grafana/pyroscope-go\nimport "github.com/grafana/pyroscope-go"\n\npyroscope.Start(pyroscope.Config{\n\tApplicationName: "my-app",\n\tServerAddress:   "${url}",${tenant ? `\n\tTenantID:        "${tenant}",` : ''}\n})`,
    },
    {
      name: 'Java',
      text: `# the agent: io.pyroscope:agent on Maven Central\nexport PYROSCOPE_APPLICATION_NAME=my-app\nexport PYROSCOPE_SERVER_ADDRESS=${url}${tenant ? `\nexport PYROSCOPE_TENANT_ID=${tenant}` : ''}\njava -javaagent:pyroscope.jar -jar app.jar`,
    },
    {
      name: 'Node.js',
      text: `// npm install @pyroscope/nodejs\nconst Pyroscope = require('@pyroscope/nodejs')\n\nPyroscope.init({ appName: 'my-app', serverAddress: '${url}'${tenant ? `, tenantID: '${tenant}'` : ''} })\nPyroscope.start()`,
    },
    {
      name: 'Ruby',
      text: `# gem install pyroscope\nrequire 'pyroscope'\n\nPyroscope.configure do |config|\n  config.application_name = 'my-app'\n  config.server_address = '${url}'${tenant ? `\n  config.tenant_id = '${tenant}'` : ''}\nend`,
    },
    {
      name: 'Rust, C',
      text: `perf record -e cpu-clock -F 99 --call-graph dwarf ./my-app\nperf script | flamelake push - --label service_name=my-app ${server}`,
    },
    {
      name: '.NET, PHP',
      text: `# with Datadog's profiler installed\nexport DD_PROFILING_ENABLED=1 DD_SERVICE=my-app\nexport DD_TRACE_AGENT_URL='${tenant ? url.replace('//', `//${tenant}:TOKEN@`) : url}'`,
    },
  ];
}

export function Welcome({ upload }: { upload: () => void }) {
  const { state, update, refresh, notify } = usePage();
  const others = recentTenants().filter((each) => each !== state.tenant);
  // The address includes the path under which a proxy serves the server.
  const all = commands(
    new URL('.', location.href).href.slice(0, -1),
    /^[\w.-]*$/.test(state.tenant) ? state.tenant : 'TENANT',
  );
  const [chosen, choose] = useState(0);
  useEffect(() => {
    const ending = new AbortController();
    const look = () =>
      stats({ tenant: state.tenant, signal: ending.signal }).then(
        ({ ingested }) => ingested && refresh(),
        () => undefined,
      );
    const timer = setInterval(() => !document.hidden && void look(), POLL_MS);
    return () => {
      clearInterval(timer);
      ending.abort();
    };
  }, [state.tenant, refresh]);
  return (
    <section className="welcome" aria-label="Send the first profile">
      {state.tenant && (
        <div className="wrong-tenant">
          <h1>Tenant {state.tenant} has no profiles</h1>
          <p className="muted">Check the spelling, or choose another tenant.</p>
          <div className="welcome-actions">
            {others.map((each) => (
              <button
                type="button"
                key={each}
                className="chip"
                onClick={() => update({ ...OF_SERVICE, tenant: each, service: '' })}
              >
                {each}
              </button>
            ))}
            <button type="button" className="button" onClick={() => document.getElementById('tenant')?.click()}>
              <Icon name="tenant" /> <span>Another tenant</span>
            </button>
          </div>
        </div>
      )}
      {state.tenant ? <h2>If this tenant is new, send the first profile</h2> : <h1>Send the first profile</h1>}
      <p className="muted">
        This server has no profiles{state.tenant ? ` for tenant ${state.tenant}` : ''} yet. This page shows the first
        one when it arrives. To look around with example data, run <code>flamelake demo</code>.
      </p>
      <RefusedHint />
      <div className="tabs" role="tablist" aria-label="Ways to send">
        {all.map((each, i) => (
          <button
            type="button"
            role="tab"
            key={each.name}
            id={`way-${i}`}
            aria-selected={i === chosen}
            aria-controls="way"
            tabIndex={i === chosen ? 0 : -1}
            onClick={() => choose(i)}
            onKeyDown={(event) => {
              const by = { ArrowRight: 1, ArrowLeft: -1 }[event.key];
              if (!by) return;
              const next = (i + by + all.length) % all.length;
              choose(next);
              document.getElementById(`way-${next}`)?.focus();
            }}
          >
            {each.name}
          </button>
        ))}
      </div>
      <div className="command" id="way" role="tabpanel" aria-labelledby={`way-${chosen}`}>
        <pre tabIndex={0}>
          <code>{all[chosen].text}</code>
        </pre>
        <button
          type="button"
          className="button"
          onClick={() => void copy(all[chosen].text).then(() => notify('Copied'))}
        >
          <Icon name="copy" /> <span>Copy</span>
        </button>
      </div>
      <div className="welcome-actions">
        <button type="button" className="button primary" onClick={refresh}>
          <Icon name="refresh" /> <span>Check again</span>
        </button>
        <button type="button" className="button" onClick={upload}>
          <Icon name="upload" /> <span>Upload a file</span>
        </button>
        <span className="muted">or drop a pprof, JFR, speedscope or folded file anywhere</span>
      </div>
    </section>
  );
}
