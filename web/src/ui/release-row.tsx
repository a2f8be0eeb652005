// Shows one release with its verdict as a row in a list of findings.

import { releaseState, VERDICTS, type JudgedRelease } from '../data/findings';
import { usePage } from '../data/state';
import { momentText } from '../data/time';
import { Sentence } from './sentence';
import { StateLink } from './state-link';

export function ReleaseRow({ release }: { release: JudgedRelease }) {
  const { tenant, service, version, since_ms: since, verdict, reason, finding } = release;
  const { state, now } = usePage();
  const to = releaseState(state, release);
  const cells = (
    <>
      <span className="finding-service">
        <b>{service}</b> <small>{[tenant, version].filter(Boolean).join(' · ')}</small>
      </span>
      <span className="finding-reason">
        <Sentence text={reason} name={finding?.function ?? ''} />
      </span>
      <small className="finding-time">since {momentText(since, now)}</small>
    </>
  );
  return (
    <li className={`finding ${verdict}`}>
      <span className={`badge ${verdict}`}>{VERDICTS[verdict] ?? verdict}</span>
      {to ? (
        <StateLink to={to} className="finding-cells">
          {cells}
        </StateLink>
      ) : (
        <div className="finding-cells">{cells}</div>
      )}
    </li>
  );
}
