// Asks what to dismiss, why, and for how long.

import { useRef, useState } from 'react';
import { useDismissals, type OnChange, type Terms } from '../data/dismissals';
import { environmentOf, type Finding } from '../data/findings';
import { Dialog } from './dialog';
import { Segmented } from './segmented';
import { Failure } from './tenant-choice';

/** `Enter` chooses the first. */
const TIMES: Record<string, Terms> = { 'For an hour': { duration: '1h' }, 'For a day': { duration: '1d' } };
const FINDING_TERMS: Record<string, Terms> = { ...TIMES, 'Until it is over': {}, 'For good': { for_good: 'true' } };
const SERVICE_TERMS: Record<string, Terms> = { ...TIMES, 'For good': {} };
/** The server's limit. */
const REASON_MAX = 1000;

type Covered = 'finding' | 'environment' | 'service';

interface Props {
  service: string;
  /** Without a finding, only the whole service can be dismissed. */
  finding?: Finding;
  onChange?: OnChange;
  close: () => void;
}

export function DismissDialog({ service, finding, onChange, close }: Props) {
  const [covered, setCovered] = useState<Covered>(finding ? 'finding' : 'service');
  const [reason, setReason] = useState('');
  const [isSaving, setSaving] = useState(false);
  const [failed, setFailed] = useState<{ error: unknown; terms: Terms }>();
  const form = useRef<HTMLFormElement>(null);
  const { dismiss } = useDismissals(finding?.tenant, onChange);
  const ownEnvironment = finding ? environmentOf(finding) : '';
  const environment = covered === 'environment' ? ownEnvironment : '';
  const what = finding && covered === 'finding' ? { id: finding.id } : { service, environment };
  const choices = 'id' in what ? FINDING_TERMS : SERVICE_TERMS;

  const save = async (terms: Terms, tenant?: string) => {
    if (isSaving) return;
    setSaving(true);
    try {
      await dismiss(what, { ...terms, reason }, tenant);
      // Only the browser's own closing returns the focus to the button that has opened the dialog.
      form.current?.closest('dialog')?.close();
    } catch (error) {
      setFailed({ error, terms });
      setSaving(false);
    }
  };
  const options: { value: Covered; text: string }[] = [
    { value: 'finding', text: 'This finding' },
    ...(ownEnvironment ? [{ value: 'environment' as const, text: 'Its environment' }] : []),
    { value: 'service', text: 'The whole service' },
  ];
  return (
    <Dialog title={`Dismiss: ${finding ? `${finding.kind} of ${finding.title}` : service}`} close={close}>
      <form ref={form} className="form dismissal" aria-busy={isSaving} onSubmit={(event) => event.preventDefault()}>
        {finding && <Segmented label="What to dismiss" value={covered} options={options} choose={setCovered} />}
        <p className="hint">
          {'id' in what
            ? 'Hides it for all users, and ends its alert. It returns early if it gains harm or grows threefold.'
            : `Hides all findings of ${service}${environment && ` in ${environment}`} for all users, also new and worse ones, and ends their alerts.`}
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
        {failed && <Failure error={failed.error} choose={(tenant) => void save(failed.terms, tenant)} />}
        <div className="form-actions">
          {Object.entries(choices).map(([text, terms], i) => (
            <button
              type="submit"
              key={text}
              className={i ? 'button' : 'button primary'}
              onClick={() => void save(terms)}
            >
              {text}
            </button>
          ))}
        </div>
      </form>
    </Dialog>
  );
}
