// The page of a server without profiles, which explains how to send the first one.

import { useEffect, useState } from 'react';
import { stats } from '../data/api';
import { copy } from '../data/share';
import { usePage } from '../data/state';
import { person, recentTenants, token } from '../data/auth';
import { OF_SERVICE } from '../data/url';
import { Icon } from '../ui/icons';
import { RefusedHint } from '../ui/refusals';
import { openAccessForm } from '../ui/tenant-choice';
import { commands } from './welcome/commands';

const POLL_MS = 2000;

export function Welcome({ upload }: { upload: () => void }) {
  const { state, refresh } = usePage();
  useRefreshOnFirstProfile();
  // A caller with a token may see only a part of the server.
  const scope = state.tenant ? ` for tenant ${state.tenant}` : token() || person() ? ' for you' : '';
  return (
    <section className="welcome" aria-label="Send the first profile">
      {state.tenant && <EmptyTenant />}
      {state.tenant ? <h2>If this tenant is new, send the first profile</h2> : <h1>Send the first profile</h1>}
      <p className="muted">
        This server has no profiles{scope} yet. This page shows the first one when it arrives. To look around with
        example data, run <code>flamelake demo</code>.
      </p>
      <RefusedHint />
      <WaysToSend />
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

/** Polls the server while the tab is visible, and refreshes the page when the tenant has a profile. */
function useRefreshOnFirstProfile(): void {
  const { state, refresh } = usePage();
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
}

/** Offers other tenants, because the name of an empty one may be misspelt. */
function EmptyTenant() {
  const { state, update } = usePage();
  const others = recentTenants().filter((each) => each !== state.tenant);
  return (
    <div className="wrong-tenant">
      <h1>Tenant {state.tenant} has no profiles</h1>
      <p className="muted">Check the spelling, or choose another tenant.</p>
      <div className="welcome-actions">
        {others.map((each) => (
          <button
            type="button"
            key={each}
            className="chip"
            onClick={() => update({ ...OF_SERVICE, tenant: each, among: '', service: '' })}
          >
            {each}
          </button>
        ))}
        <button type="button" className="button" onClick={openAccessForm}>
          <Icon name="tenant" /> <span>Another tenant</span>
        </button>
      </div>
    </div>
  );
}

function WaysToSend() {
  const { state, notify } = usePage();
  const [chosen, choose] = useState(0);
  // The address includes the path under which a proxy serves the server.
  const url = new URL('.', location.href).href.slice(0, -1);
  const isSafeToPaste = /^[\w.-]*$/.test(state.tenant);
  const needsToken = Boolean(token() || person());
  const all = commands(url, isSafeToPaste ? state.tenant : 'TENANT', needsToken);
  return (
    <>
      {' '}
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
      {needsToken && (
        <p className="muted">
          Replace <code>TOKEN</code> with a token that has the permission <code>push</code>.
        </p>
      )}
    </>
  );
}
