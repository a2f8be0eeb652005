// The legend that says which colour is which package. A click searches for the package.

import { useMemo } from 'react';
import type { Place } from '../../data/readings';
import { usePage } from '../../data/state';
import { formatShare } from '../../data/units';
import { hueOf, LEGEND_MAX, packages, packagesOfRows, palette, type Theme } from '../../flame/color';
import type { FunctionRow } from '../../flame/functions';
import type { FlameTree } from '../../flame/tree';

interface PackagesProps {
  tree: FlameTree;
  /** The server's table, which also has the functions that were cut from the tree. */
  exact?: FunctionRow[];
  places?: ReadonlyMap<string, Place>;
  theme: Theme;
}

export function Packages({ tree, exact, places, theme }: PackagesProps) {
  const { state, update } = usePage();
  const rows = useMemo(
    () => (exact ? packagesOfRows(exact, places) : packages(tree, places)).slice(0, LEGEND_MAX),
    [tree, exact, places],
  );
  const { fill } = palette(theme);
  return (
    <ul className="packages" aria-label="Packages">
      {rows.map(({ name, cost }) => {
        const query = `package:${name}`;
        return (
          <li key={name}>
            <button
              type="button"
              aria-pressed={state.search === query}
              title={`${name}: ${formatShare(cost, tree.total[0])} by itself`}
              onClick={() => update({ search: state.search === query ? '' : query }, 'replace')}
            >
              <i style={{ background: fill[hueOf(name)] }} />
              <span className="legend-text">{name.split('/').slice(-2).join('/')}</span>
              <span className="muted">{formatShare(cost, tree.total[0])}</span>
            </button>
          </li>
        );
      })}
    </ul>
  );
}
