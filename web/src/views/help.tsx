// The dialog that lists the keyboard shortcuts.

import licensesUrl from '../licenses.txt?url';
import { Dialog } from '../ui/dialog';

export const KEYS: { group: string; keys: [string, string][] }[] = [
  {
    group: 'Anywhere',
    keys: [
      ['/', 'Find functions, services or a trace'],
      ['p', 'Choose a service'],
      ['t', 'Choose a profile type'],
      ['l', 'Filter by labels'],
      ['v', 'Values of labels'],
      ['r', 'Choose a time range'],
      ['0 … 9', 'Views'],
      ['o', 'Overview of the service'],
      ['g', 'Go to the flame graph'],
      ['y', 'Copy the link'],
      ['u', 'Upload files'],
      ['d', 'Dark or light'],
      ['.', 'Refresh'],
      ['Esc', 'Cancel what is running'],
      ['?', 'This list'],
    ],
  },
  {
    group: 'Findings',
    keys: [
      ['j k', 'Next, previous'],
      ['Enter', 'Open its page'],
    ],
  },
  {
    group: 'Flame graph',
    keys: [
      ['Arrows', 'Move between frames'],
      ['Enter', 'Focus the frame'],
      ['Backspace', 'Focus its parent'],
      ['+ −', 'Zoom in, out'],
      ['Shift ← →', 'Move the picture'],
      ['Esc', 'Whole graph'],
      ['s', 'Callers and callees'],
      ['Shift F10', 'Menu of the frame'],
      ['Ctrl wheel', 'Zoom; drag to move'],
    ],
  },
  {
    group: 'Table',
    keys: [
      ['Arrows', 'Move'],
      ['Enter', 'Mark its frames'],
      ['s', 'Callers and callees'],
    ],
  },
  {
    group: 'Tree',
    keys: [
      ['↑ ↓', 'Move'],
      ['→ ←', 'Unfold, fold'],
      ['*', 'Unfold the costliest path'],
      ['Enter', 'Choose the function'],
      ['s', 'Callers and callees'],
    ],
  },
  {
    group: 'Changes',
    keys: [
      ['Arrows', 'Move'],
      ['Enter', 'Show it in the graph'],
    ],
  },
  {
    group: 'Heatmap',
    keys: [
      ['Arrows', 'From cell to cell'],
      ['Esc', 'No cell'],
    ],
  },
  {
    group: 'Chart',
    keys: [
      ['Drag', 'Choose a range'],
      ['Double click', 'Back, or a longer range'],
      ['← →', 'Earlier, later'],
      ['+ −', 'Zoom in, out'],
    ],
  },
];

export function Help({ close }: { close: () => void }) {
  return (
    <Dialog title="Keys" close={close}>
      <div className="keys">
        {KEYS.map(({ group, keys }) => (
          <section key={group}>
            <h3>{group}</h3>
            <dl>
              {keys.map(([key, what]) => (
                <div key={key + what}>
                  <dt>
                    {key.split(' ').map((each) => (
                      <kbd key={each}>{each}</kbd>
                    ))}
                  </dt>
                  <dd>{what}</dd>
                </div>
              ))}
            </dl>
          </section>
        ))}
        <p>
          <a href={licensesUrl} target="_blank" rel="noreferrer">
            Licences of the software in this web UI
          </a>
        </p>
      </div>
    </Dialog>
  );
}
