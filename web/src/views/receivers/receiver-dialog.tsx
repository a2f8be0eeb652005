// The form that adds or changes one receiver. It never shows a stored URL, because the server does not return it.

import { useState, type FormEvent } from 'react';
import { setReceiver } from '../../data/receivers';
import { messageOf } from '../../data/use-query';
import type { OwnReceiver, OwnReceiverList } from '../../data/wire';
import { Dialog } from '../../ui/dialog';
import { Notice } from '../../ui/notice';

interface Props {
  tenant: string;
  list: OwnReceiverList;
  /** The receiver to change. Without it, the form adds one. */
  before?: OwnReceiver;
  onSaved: (name: string) => void;
  close: () => void;
}

export function ReceiverDialog({ tenant, list, before, onSaved, close }: Props) {
  const [error, setError] = useState('');
  const save = async (event: FormEvent<HTMLFormElement>) => {
    event.preventDefault();
    const form = new FormData(event.currentTarget);
    const name = before?.name ?? String(form.get('name')).trim();
    if (!before && list.receivers.some((other) => other.name === name)) {
      setError('A receiver of that name exists already. Choose another name.');
      return;
    }
    const kinds = form.getAll('kinds').map(String);
    try {
      await setReceiver(name, { url: String(form.get('url')), format: String(form.get('format')), kinds }, { tenant });
      onSaved(name);
    } catch (failure) {
      setError(messageOf(failure));
    }
  };
  return (
    <Dialog title={before ? `Change ${before.name}` : 'Add a receiver'} close={close}>
      <form className="form receiver-form" autoComplete="off" onSubmit={(event) => void save(event)}>
        {!before && (
          <label className="form-column">
            Name
            {/* The name is part of the request's path, which logs record. So a URL must not get there by mistake. */}
            <input className="input" name="name" required pattern="[^\/]*" title="A name, and not a URL" />
          </label>
        )}
        <label className="form-column">
          {before ? 'New URL (optional)' : 'URL'}
          <input className="input" name="url" type="url" required={!before} spellCheck={false} />
        </label>
        <p className="hint">The URL is never shown again. Allowed hosts: {list.allowed_hosts.join(', ') || 'none'}</p>
        <label className="form-column">
          Format
          <select className="input" name="format" defaultValue="">
            <option value="">Detect from the URL</option>
            <option value="slack">Slack</option>
            <option value="alertmanager">Alertmanager</option>
          </select>
        </label>
        <fieldset>
          <legend className="hint">Kinds of findings. If you choose none, the operator’s default applies.</legend>
          {list.known_kinds.map((kind) => (
            <label key={kind}>
              <input
                type="checkbox"
                name="kinds"
                value={kind}
                defaultChecked={before ? before.kinds.includes(kind) : kind !== 'advice' && kind !== 'harm'}
              />{' '}
              {kind === 'harm' ? 'any with harm' : kind}
            </label>
          ))}
        </fieldset>
        {error && (
          <Notice title="Not saved" tone="error" line>
            {error}
          </Notice>
        )}
        <div className="form-actions">
          <button type="submit" className="button">
            Save
          </button>
        </div>
      </form>
    </Dialog>
  );
}
