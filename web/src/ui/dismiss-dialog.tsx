// Asks what to dismiss, why, and for how long.

import { useState, type MouseEvent } from 'react';
import { useDismissals, type OnChange } from '../data/dismissals';
import type { Finding } from '../data/findings';
import { Dialog } from './dialog';
import { Segmented } from './segmented';

const DURATIONS = { 'For an hour': '1h', 'For a day': '1d', 'For good': '' };
/** The server's limit. */
const REASON_MAX = 1000;

interface Props {
  finding: Finding;
  onChange?: OnChange;
  close: () => void;
}

export function DismissDialog({ finding: { id, service, tenant, kind, title }, onChange, close }: Props) {
  const [covered, setCovered] = useState<'finding' | 'service'>('finding');
  const [reason, setReason] = useState('');
  const change = useDismissals(tenant, onChange);
  const dismiss = (event: MouseEvent, duration: string) => {
    // Only the browser's own closing returns the focus to the button that has opened the dialog.
    event.currentTarget.closest('dialog')?.close();
    void change('dismiss', covered === 'service' ? { service } : { id }, { duration, reason });
  };
  return (
    <Dialog title={`Dismiss: ${kind} of ${title}`} close={close}>
      <div className="form dismissal">
        <Segmented
          label="What to dismiss"
          value={covered}
          options={[
            { value: 'finding', text: 'This finding' },
            { value: 'service', text: 'The whole service' },
          ]}
          choose={setCovered}
        />
        <p className="hint">
          {covered === 'service'
            ? `Hides all findings of ${service} for all users, also new and worse ones, and ends their alerts.`
            : 'Hides it for all users, and ends its alert. It returns early if it gains harm or grows threefold.'}
        </p>
        <label className="form-column">
          Reason (optional)
          <input
            className="input"
            value={reason}
            maxLength={REASON_MAX}
            onChange={(event) => setReason(event.target.value)}
          />
        </label>
        <div className="form-actions">
          {Object.entries(DURATIONS).map(([text, duration]) => (
            <button type="button" key={text} className="button" onClick={(event) => dismiss(event, duration)}>
              {text}
            </button>
          ))}
        </div>
      </div>
    </Dialog>
  );
}
