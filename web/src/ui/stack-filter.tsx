// The controls for the filter of stacks. They only edit its text.

import { useState } from 'react';
import { ALL } from '../data/selector';
import {
  describeTerm,
  formatTerms,
  granularityOf,
  hasTerm,
  NO_RUNTIME,
  OWN,
  parseTerms,
  toggled,
  withGranularity,
  type Granularity,
  type Term,
} from '../data/stacks';
import { usePage } from '../data/state';
import { Icon } from './icons';
import { OwnCodeDialog } from './own-code-dialog';
import { Popover } from './popover';
import { Segmented } from './segmented';

export const HEADINGS: Record<Granularity, string> = {
  function: 'Function',
  package: 'Package',
  file: 'File',
  line: 'Line',
};

const ACTIONS = [
  ['focus', 'keep stacks through'],
  ['ignore', 'drop stacks through'],
  ['hide', 'remove frames'],
  ['show', 'remove all other frames'],
  ['show_from', 'begin stacks at'],
  ['prune_from', 'end stacks at'],
];

export function StackTools() {
  const { state, update } = usePage();
  const [term, setTerm] = useState({ word: 'focus', value: '' });
  const [isCorrecting, setCorrecting] = useState(false);
  const set = (stacks: string) => update({ stacks, focus: '' });
  const hasService = state.view !== 'files' && state.service !== '' && state.service !== ALL;
  return (
    <>
      <button
        type="button"
        className="button quiet"
        aria-pressed={hasTerm(state.stacks, OWN)}
        title="Hide the runtime and libraries everywhere. Their cost goes to the code that calls them"
        onClick={() => set(toggled(state.stacks, OWN))}
      >
        <span>Own code</span>
      </button>
      <Popover
        label="Stacks"
        align="right"
        className="button quiet"
        button={
          <>
            <span>Stacks</span>
            <Icon name="chevron" />
          </>
        }
      >
        {(close) => (
          <form
            className="form stack-form"
            onSubmit={(event) => {
              event.preventDefault();
              set(formatTerms([...parseTerms(state.stacks), term]));
              setTerm({ ...term, value: '' });
              close();
            }}
          >
            <TermFields term={term} change={setTerm} />
            <FrameOptions />
            {hasService && (
              <button
                type="button"
                className="button"
                onClick={() => {
                  close();
                  setCorrecting(true);
                }}
              >
                What counts as own code
              </button>
            )}
          </form>
        )}
      </Popover>
      {isCorrecting && <OwnCodeDialog close={() => setCorrecting(false)} />}
    </>
  );
}

/** The fields for a new term of the filter, and the button that submits their form. */
function TermFields({ term, change }: { term: Term; change: (term: Term) => void }) {
  return (
    <>
      {' '}
      <select
        className="input"
        aria-label="Action"
        value={term.word}
        onChange={(event) => change({ ...term, word: event.target.value })}
      >
        {ACTIONS.map(([word, meaning]) => (
          <option key={word} value={word}>
            {word}: {meaning}
          </option>
        ))}
      </select>
      <div className="form-row">
        <input
          className="input"
          aria-label="Match"
          required
          spellCheck={false}
          placeholder="regular expression"
          value={term.value}
          onChange={(event) => change({ ...term, value: event.target.value })}
        />
        <button type="submit" className="button">
          Add
        </button>
      </div>
      <p className="hint">
        Or write <code>name:main.run</code>, <code>package:net/http</code> or <code>file:cart.go</code>.
      </p>
    </>
  );
}

/** The options that apply as soon as they are changed. */
function FrameOptions() {
  const { state, update } = usePage();
  return (
    <>
      {' '}
      <div className="form-row">
        <span>Granularity</span>
        <Segmented
          label="Granularity"
          value={granularityOf(state.stacks)}
          options={Object.entries(HEADINGS).map(([value, text]) => ({ value, text }))}
          choose={(value) => update({ stacks: withGranularity(state.stacks, value), focus: '', func: '' })}
        />
      </div>
      <label className="form-row">
        <span>Hide runtime frames</span>
        <input
          type="checkbox"
          checked={hasTerm(state.stacks, NO_RUNTIME)}
          onChange={() => update({ stacks: toggled(state.stacks, NO_RUNTIME), focus: '' })}
        />
      </label>
    </>
  );
}

/**
 * Lists the terms of the filter, each with a button that removes it. They stay on the page if the server refuses one,
 * or if no stack is left.
 */
export function StackTerms() {
  const { state, update } = usePage();
  const terms = parseTerms(state.stacks);
  if (!terms.length) return null;
  return (
    <div className="stack-terms">
      <ul aria-label="Filter of stacks">
        {terms.map((term, at) => (
          <li key={at}>
            <button
              type="button"
              className="chip"
              title={`Remove ${formatTerms([term])}`}
              onClick={() => update({ stacks: formatTerms(terms.filter((each) => each !== term)), focus: '' })}
            >
              <span className="legend-text">{describeTerm(term)}</span> ×
            </button>
          </li>
        ))}
      </ul>
      <button type="button" className="button quiet" onClick={() => update({ stacks: '', rows: 'all', focus: '' })}>
        Show everything
      </button>
    </div>
  );
}
