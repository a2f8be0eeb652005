// The options that say how a flame graph is drawn.

import { useMemo } from 'react';
import { usePage } from '../../data/state';
import { formatCount } from '../../data/units';
import { NODES } from '../../data/url';
import { hasRecursion } from '../../flame/build';
import { nodeCount } from '../../flame/tree';
import { Icon } from '../../ui/icons';
import { Popover } from '../../ui/popover';
import { Segmented } from '../../ui/segmented';
import type { ShownTree } from './shown-tree';

export function Options({ shown }: { shown: ShownTree }) {
  return (
    <Popover
      label="Display"
      align="right"
      className="button quiet"
      button={
        <>
          <span>Display</span>
          <Icon name="chevron" />
        </>
      }
    >
      {() => <DisplayForm shown={shown} />}
    </Popover>
  );
}

function DisplayForm({ shown: { original, tree } }: { shown: ShownTree }) {
  const { state, update } = usePage();
  const isRecursive = useMemo(() => hasRecursion(original), [original]);
  const isDiff = tree.sides !== null;
  return (
    <div className="form">
      <div className="form-row">
        <span>Direction</span>
        <Segmented
          label="Direction"
          value={state.orientation}
          options={[
            { value: 'icicle', text: 'Down', title: 'Root on top' },
            { value: 'flame', text: 'Up', title: 'Root at the bottom' },
          ]}
          choose={(orientation) => update({ orientation }, 'replace')}
        />
      </div>
      {!isDiff && (
        <div className="form-row">
          <span>Colour by</span>
          <Segmented
            label="Colour by"
            value={state.color}
            options={[
              { value: 'package', text: 'Package' },
              { value: 'function', text: 'Function' },
            ]}
            choose={(color) => update({ color }, 'replace')}
          />
        </div>
      )}
      {isDiff && <DiffLegend />}
      <Switch text="Left-heavy order" option="heavy" />
      <Switch text="Fold chains that pass cost on" option="fold" />
      <Switch text="Collapse recursion" option="collapse" />
      {!isRecursive && <p className="hint">No function here calls itself directly.</p>}
      <label className="form-row">
        <span>Maximum nodes</span>
        <select
          className="input"
          value={state.nodes}
          onChange={(event) => update({ nodes: Number(event.target.value) }, 'replace')}
        >
          {NODES.map((each) => (
            <option key={each} value={each}>
              {formatCount(each)}
            </option>
          ))}
        </select>
      </label>
      <p className="hint">{formatCount(nodeCount(tree))} nodes shown. What is too small is summed up in “other”.</p>
    </div>
  );
}

function Switch({ text, option }: { text: string; option: 'heavy' | 'fold' | 'collapse' }) {
  const { state, update } = usePage();
  return (
    <label className="form-row">
      <span>{text}</span>
      <input
        type="checkbox"
        checked={state[option]}
        onChange={(event) => update({ [option]: event.target.checked }, 'replace')}
      />
    </label>
  );
}

export function DiffLegend() {
  return (
    <p className="legend-diff">
      <i className="swatch less" /> less
      <i className="swatch same" /> same
      <i className="swatch more" /> more
    </p>
  );
}
