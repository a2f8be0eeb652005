// The buttons that dismiss a finding or a service, and that undo this.

import { useState } from 'react';
import { dismissalText, reasonText, useDismissals, type OnChange } from '../data/dismissals';
import type { Finding } from '../data/findings';
import { usePage } from '../data/state';
import type { Dismissal } from '../data/wire';
import { loadedOnUse } from './loaded-on-use';
import { Notice } from './notice';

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
  const { restore } = useDismissals(finding.tenant, onChange);
  // A finding without an id is not stored, so it has no state.
  if (id === '' || state === 'resolved') return null;
  const isDismissed = state === 'dismissed';
  const undo = () => restore(dismissal?.service ? { service, environment: dismissal.environment } : { id });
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
      {isAsking && (
        <DismissDialog service={service} finding={finding} onChange={onChange} close={() => setAsking(false)} />
      )}
    </>
  );
}

/** Dismisses a service before it has a finding, for example ahead of a load test. */
export function DismissServiceButton({ service }: { service: string }) {
  const [isAsking, setAsking] = useState(false);
  return (
    <>
      <button type="button" className="button quiet" onClick={() => setAsking(true)}>
        Dismiss the service
      </button>
      {isAsking && <DismissDialog service={service} close={() => setAsking(false)} />}
    </>
  );
}

/** A service can have one dismissal for each environment. */
export const dismissalKey = ({ tenant, service, environment }: Dismissal): string =>
  JSON.stringify([tenant, service, environment]);

/** A dismissed service hides findings that do not exist yet, so a list of findings always names it. */
export function DismissedService({ dismissal, onChange }: { dismissal: Dismissal; onChange: OnChange }) {
  const { now } = usePage();
  const { tenant, environment, by, reason } = dismissal;
  const service = dismissal.service ?? '';
  const { restore } = useDismissals(tenant, onChange);
  return (
    <Notice
      title={tenant ? `${service} in ${tenant}` : service}
      line
      action={{ text: 'Restore the service', run: () => restore({ service, environment }) }}
    >
      {dismissalText(dismissal, now) + reasonText(by, reason)}
    </Notice>
  );
}
