// Shows the file and line of a function, and asks for the template of links to the user's code browser or editor.

import { useState } from 'react';
import type { Place } from '../data/readings';
import { setSetting } from '../data/settings';
import { copy } from '../data/share';
import { sourceLink, sourceTemplate } from '../data/sources';
import { Dialog } from './dialog';

const EXAMPLES = ['https://github.com/OWNER/REPOSITORY/blob/main/{file}#L{line}', 'vscode://file/{file}:{line}'];

export function SourceDialog({ name, place, close }: { name: string; place: Place; close: () => void }) {
  const [template, setTemplate] = useState(sourceTemplate);
  const link = sourceLink(template, name, place);
  const at = `${place.file}${place.line ? `:${place.line}` : ''}`;
  return (
    <Dialog title="Source code" close={close}>
      <form
        className="form upload"
        onSubmit={(event) => {
          event.preventDefault();
          if (!link) return;
          setSetting('source', template);
          window.open(link, '_blank', 'noopener');
          close();
        }}
      >
        <p className="source-place">
          <code>{at}</code>
        </p>
        <label className="form-column">
          URL template
          <input
            className="input"
            value={template}
            placeholder={EXAMPLES[0]}
            spellCheck={false}
            autoFocus
            onChange={(event) => setTemplate(event.target.value)}
          />
        </label>
        <p className="hint">
          Use {'{file}'}, {'{line}'} and {'{function}'}, for example <code>{EXAMPLES[1]}</code>. This browser remembers
          the template, and “Open source” then opens the line directly.
        </p>
        {link ? (
          <p className="hint">
            Opens <code>{link}</code>
          </p>
        ) : (
          template && (
            <p className="problem" role="alert">
              This is not a valid URL.
            </p>
          )
        )}
        <div className="form-actions">
          <button type="button" className="button" onClick={() => void copy(at)}>
            Copy file and line
          </button>
          <button type="submit" className="button primary" disabled={!link}>
            Open
          </button>
        </div>
      </form>
    </Dialog>
  );
}
