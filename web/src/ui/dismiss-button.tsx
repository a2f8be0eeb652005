// The button that dismisses a finding, and then undoes that.

import { useState } from 'react';
import { useDismissals, type OnChange } from '../data/dismissals';
import type { Finding } from '../data/findings';
import { loadedOnUse } from './loaded-on-use';

const DismissDialog = loadedOnUse(async () => (await import('./dismiss-dialog')).DismissDialog);

interface Props {
  finding: Finding;
  onChange?: OnChange;
  className?: string;
}

/** Both actions are one element, so that it keeps the focus. */
export function DismissButton({ finding, onChange, className = 'button quiet' }: Props) {
  const { id, state, dismissal, service, kind, title } = finding;
  const [isAsking, setAsking] = useState(false);
  const change = useDismissals(finding.tenant, onChange);
  // A finding without an id is not stored, so it has no state.
  if (id === '' || state === 'resolved') return null;
  const isDismissed = state === 'dismissed';
  const undo = () => void change('restore', dismissal?.service ? { service } : { id });
  return (
    <>
      <button
        type="button"
        className={className}
        aria-label={`${isDismissed ? 'Undo the dismissal' : 'Dismiss'}: ${kind} of ${title}`}
        onClick={isDismissed ? undo : () => setAsking(true)}
      >
        {isDismissed ? 'Undo' : 'Dismiss'}
      </button>
      {isAsking && <DismissDialog finding={finding} onChange={onChange} close={() => setAsking(false)} />}
    </>
  );
}
