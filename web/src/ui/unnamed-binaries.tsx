// The programs and libraries whose frames are only addresses, each with the command that gives them names.

import type { BinaryRow } from '../data/readings';
import { formatShare } from '../data/units';
import { Notice } from './notice';

/** Nearly every native program spends a little time in some library without names. That needs no notice. */
const SHARE_MIN = 0.01;

export function UnnamedBinaries({ binaries, isMostOfGraph }: { binaries: BinaryRow[]; isMostOfGraph: boolean }) {
  const share = binaries.reduce((sum, row) => sum + row.self.share, 0);
  if (share < SHARE_MIN && !isMostOfGraph) return null;
  return (
    <Notice
      title={
        isMostOfGraph ? 'This program has no symbols yet' : `${formatShare(share, 1)} of the cost has no function names`
      }
      line
    >
      <details className="unnamed-binaries" open={isMostOfGraph}>
        <summary>
          Upload each build before you strip it. Names then appear within seconds, in existing profiles too.
        </summary>
        {binaries.length === 0 && <code>flamelake debuginfo upload ./program</code>}
        <table>
          <tbody>
            {binaries.map(({ binary, self, command }) => (
              <tr key={binary}>
                <th scope="row">{binary}</th>
                <td>{self.text}</td>
                <td>{formatShare(self.share, 1)}</td>
                <td>
                  <code>{command}</code>
                </td>
              </tr>
            ))}
          </tbody>
        </table>
      </details>
    </Notice>
  );
}
