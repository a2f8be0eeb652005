// The pages for operators. They make no query of profiles, so every process can serve them.

import { createRoot } from 'react-dom/client';
import { useActivities } from '../data/activity';
import { useCallerNumber, watchCaller } from '../data/auth';
import { forget } from '../data/use-query';
import '../styles/all.css';
import { Icon } from '../ui/icons';
import { applyStoredTheme, useTheme } from '../ui/theme';
import { Members } from './members';
import { Plans } from './plans';
import { Queries } from './queries';
import { Refused, Tenant, Tenants } from './tenants';

const VIEWS = [
  { name: 'tenants', text: 'Tenants', View: Tenants },
  { name: 'plans', text: 'Plans', View: Plans },
  { name: 'refused', text: 'Refused', View: Refused },
  { name: 'queries', text: 'Queries', View: Queries },
  { name: 'members', text: 'Members', View: Members },
];

function Admin() {
  const [theme, toggleTheme] = useTheme();
  const caller = useCallerNumber();
  const busy = useActivities().length > 0;
  const params = new URLSearchParams(location.search);
  const tenant = params.get('tenant');
  const current = VIEWS.find(({ name }) => name === params.get('view')) ?? VIEWS[0];
  return (
    <>
      <header className="top operate">
        <a className="brand" href="?" aria-label="Flamelake">
          <img src="icon.svg" width="18" height="18" alt="" />
          <span>Flamelake</span>
        </a>
        <nav aria-label="Views">
          {VIEWS.map(({ name, text }) => (
            <a
              key={name}
              className="tab"
              href={`?view=${name}`}
              aria-current={name === current.name ? 'page' : undefined}
            >
              {text}
            </a>
          ))}
        </nav>
        <span className="spacer" />
        <button type="button" className="button quiet" aria-label="Refresh" onClick={forget}>
          <Icon name="refresh" />
        </button>
        <button
          type="button"
          className="button quiet"
          aria-label={theme === 'dark' ? 'Light theme' : 'Dark theme'}
          onClick={toggleTheme}
        >
          <Icon name={theme === 'dark' ? 'sun' : 'moon'} />
        </button>
      </header>
      <main key={caller} aria-busy={busy}>
        <h1 className={tenant ? undefined : 'sr-only'}>{tenant || 'Operate Flamelake'}</h1>
        {tenant ? <Tenant tenant={tenant} month={params.get('month') ?? ''} /> : <current.View />}
      </main>
    </>
  );
}

applyStoredTheme();
watchCaller();
createRoot(document.getElementById('root')!).render(<Admin />);
