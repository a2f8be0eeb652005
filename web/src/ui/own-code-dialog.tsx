// Lists a service's packages with whether they count as own code, and stores the tenant's corrections.

import { useState } from 'react';
import { rpc, type Call, type Query } from '../data/api';
import { readings } from '../data/readings';
import { useSelection } from '../data/selection';
import { formatTerms, parseTerms } from '../data/stacks';
import { usePage } from '../data/state';
import { formatShare } from '../data/units';
import { messageOf, useQuery } from '../data/use-query';
import { Dialog } from './dialog';

const SETTINGS = 'settings.v1.SettingsService';
const PACKAGES_MAX = 1000;

/** Loads the packages of a query, own code first, and the corrections that are stored in the setting `name`. */
async function loadPackages(query: Query, name: string, call: Call) {
  const packages = async (stacks: string) => {
    const report = await readings(
      { ...query, stacks },
      { include: ['functions'], by: 'total', limit: PACKAGES_MAX },
      call,
    );
    return report.functions;
  };
  const [all, own, { settings }] = await Promise.all([
    packages('granularity=package'),
    packages('own granularity=package'),
    rpc<{ settings?: { name: string; value?: string }[] }>(`${SETTINGS}/Get`, {}, { tenant: call.tenant }),
  ]);
  const owned = new Set(own.map((row) => row.function));
  const rows = all.map((row) => ({ label: row.function, share: row.total.share, isOwn: owned.has(row.function) }));
  return {
    rows: rows.sort((a, b) => Number(b.isOwn) - Number(a.isOwn)),
    stored: settings?.find((each) => each.name === name)?.value ?? '',
  };
}

export function OwnCodeDialog({ close }: { close: () => void }) {
  const { state, refresh } = usePage();
  const { query, key } = useSelection();
  const [changed, setChanged] = useState<ReadonlyMap<string, boolean>>(new Map());
  const [problem, setProblem] = useState('');
  const name = `own-code/${state.service}`;
  const call = { tenant: state.tenant };
  const { data, error } = useQuery('the packages', key && `own code|${key}`, (signal) =>
    loadPackages(query, name, { ...call, signal }),
  );
  const send = (method: string, body: object) =>
    void rpc(`${SETTINGS}/${method}`, body, call).then(
      () => {
        close();
        refresh();
      },
      (failure) => setProblem(messageOf(failure)),
    );
  const save = () => {
    const terms = [...changed].map(([label, isOwn]) => ({
      word: isOwn ? 'as_own' : 'as_library',
      value: `package:${label}`,
    }));
    const kept = parseTerms(data?.stored ?? '').filter(({ value }) => !terms.some((term) => term.value === value));
    send('Set', { setting: { name, value: formatTerms([...kept, ...terms]) } });
  };
  return (
    <Dialog title={`Own code of ${state.service}`} close={close}>
      <div className="form upload">
        <p className="hint">The marked packages count as own code. A change holds for everybody in this tenant.</p>
        <ul className="own-packages">
          {data?.rows.map(({ label, share, isOwn }) => (
            <li key={label}>
              <label>
                <input
                  type="checkbox"
                  checked={changed.get(label) ?? isOwn}
                  onChange={(event) => setChanged(new Map(changed).set(label, event.target.checked))}
                />{' '}
                {label}
              </label>
              <span className="muted">in {formatShare(share, 1)}</span>
            </li>
          ))}
        </ul>
        {(problem || error) && (
          <p className="problem" role="alert">
            {problem || error}
          </p>
        )}
        <div className="form-actions">
          {data?.stored && (
            <button type="button" className="button" title={data.stored} onClick={() => send('Delete', { name })}>
              Remove corrections
            </button>
          )}
          <button type="button" className="button primary" disabled={!changed.size} onClick={save}>
            Save
          </button>
        </div>
      </div>
    </Dialog>
  );
}
