// Lists a service's packages with whether they count as own code, and stores the tenant's corrections.

import { useState } from 'react';
import { ApiError, type Call, type Query } from '../data/api';
import { readings } from '../data/readings';
import { useSelection } from '../data/selection';
import { changeSetting, readSettings, replacing } from '../data/shared-settings';
import { formatTerms, parseTerms, type Term } from '../data/stacks';
import { usePage } from '../data/state';
import { formatShare } from '../data/units';
import { forget, useQuery } from '../data/use-query';
import { Dialog } from './dialog';
import { Failure } from './tenant-choice';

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
  const [all, own, settings] = await Promise.all([
    packages('granularity=package'),
    packages('own granularity=package'),
    readSettings(call),
  ]);
  const owned = new Set(own.map((row) => row.function));
  const rows = all.map((row) => ({ label: row.function, share: row.total.share, isOwn: owned.has(row.function) }));
  return {
    rows: rows.sort((a, b) => Number(b.isOwn) - Number(a.isOwn)),
    stored: settings.get(name) ?? '',
  };
}

export function OwnCodeDialog({ close }: { close: () => void }) {
  const { state, refresh } = usePage();
  const { query, key } = useSelection();
  const [changed, setChanged] = useState<ReadonlyMap<string, boolean>>(new Map());
  const [failure, setFailure] = useState<unknown>(null);
  const name = `own-code/${state.service}`;
  const call = { tenant: state.tenant };
  const { data, error, code } = useQuery('the packages', key && `own code|${key}`, (signal) =>
    loadPackages(query, name, { ...call, signal }),
  );
  const send = (change: (present: string) => string) =>
    void changeSetting(name, change, call).then(
      () => {
        close();
        refresh();
      },
      (reason: unknown) => {
        setFailure(reason);
        forget();
      },
    );
  const save = () => {
    const terms = [...changed].map(([label, isOwn]) => ({
      word: isOwn ? 'as_own' : 'as_library',
      value: `package:${label}`,
    }));
    const isKept = ({ value }: Term) => !terms.some((term) => term.value === value);
    send((present) => formatTerms([...parseTerms(present).filter(isKept), ...terms]));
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
        <Failure error={failure ?? (error && new ApiError(code, error))} />
        <div className="form-actions">
          {data?.stored && (
            <button
              type="button"
              className="button"
              title={data.stored}
              onClick={() => send(replacing(data.stored, ''))}
            >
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
