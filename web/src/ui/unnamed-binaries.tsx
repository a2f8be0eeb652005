// The programs and libraries whose frames are only addresses, each with the way to give them names.

import { shareOf } from '../data/graph';
import type { BinaryRow } from '../data/readings';
import { hasTerm, withGranularity } from '../data/stacks';
import { usePage } from '../data/state';
import { formatShare } from '../data/units';
import { Notice } from './notice';

/** Nearly every native program spends a little time in some library without names. That needs no notice. */
const SHARE_MIN = 0.01;
const UPLOAD = 'Upload each build before you strip it. Names then appear within seconds, in existing profiles too.';
const DEBUGINFOD = 'The debuginfod server of your distribution can supply these names, in existing profiles too.';

export function UnnamedBinaries({ binaries, isMostOfGraph }: { binaries: BinaryRow[]; isMostOfGraph: boolean }) {
  const { state, update } = usePage();
  const share = shareOf(binaries);
  if (share < SHARE_MIN && !isMostOfGraph) return null;
  const isFromDistribution = shareOf(binaries.filter((row) => row.is_from_distribution)) > share / 2;
  const showsAddresses = hasTerm(state.stacks, { word: 'granularity', value: 'address' });
  const toggleAddresses = () =>
    update({ stacks: withGranularity(state.stacks, showsAddresses ? 'function' : 'address'), focus: '', func: '' });
  return (
    <Notice
      title={
        isMostOfGraph ? 'This program has no symbols yet' : `${formatShare(share, 1)} of the cost has no function names`
      }
      action={{ text: showsAddresses ? 'Hide addresses' : 'Show addresses', run: toggleAddresses }}
      line
    >
      <details className="unnamed-binaries" open={isMostOfGraph}>
        <summary>{isFromDistribution ? DEBUGINFOD : UPLOAD}</summary>
        {binaries.length === 0 && <code>flamelake debuginfo upload ./program</code>}
        <table>
          <tbody>
            {binaries.map(({ binary, self, command, is_from_distribution: isSystem }) => (
              <tr key={binary}>
                <th scope="row">{binary}</th>
                <td>{self.text}</td>
                <td>{formatShare(self.share, 1)}</td>
                <td>
                  {isSystem && "Add your distribution's server to "}
                  <code>{isSystem ? 'symbolizer.debuginfod-urls' : command}</code>
                </td>
              </tr>
            ))}
          </tbody>
        </table>
      </details>
    </Notice>
  );
}
