// Shows one finding or release as a row. All sentences come from the server, and are never interpreted as markup.

import type { ReactNode } from 'react';
import { evidenceState, setDismissed, type Finding } from '../data/findings';
import { usePage, withHome } from '../data/state';
import { localDate, localTime } from '../data/time';
import type { State } from '../data/url';
import { messageOf } from '../data/use-query';
import { shortName } from '../flame/draw';
import { PageLink } from './page-link';

const KINDS = { regression: 'Regression', leak: 'Leak', outlier: 'Outlier', advice: 'Advice' };

/** Writes a time as `20:45` if it is today, and otherwise with its date. */
export const momentText = (time: number, now: number): string =>
  `${localDate(time) === localDate(now) ? '' : `${localDate(time)} `}${localTime(time, 1e12)}`;

/** A link that replaces the whole state, and remembers the user's range. */
export function StateLink({
  to,
  className = 'finding-link',
  label,
  children,
}: {
  to: State;
  className?: string;
  label?: string;
  children?: ReactNode;
}) {
  const { state } = usePage();
  return (
    <PageLink className={className} aria-label={label} title={label} patch={withHome(to, state)}>
      {children}
    </PageLink>
  );
}

/** A sentence in which the name of a function stands out, without its path. */
export function Sentence({ text, name }: { text: string; name: string }) {
  const at = name ? text.indexOf(name) : -1;
  if (at < 0) return text;
  return (
    <>
      {text.slice(0, at)}
      <code title={name}>{shortName(name)}</code>
      {text.slice(at + name.length)}
    </>
  );
}

/** Above its evidence, a finding is not a link, and has the numbers that made it, its remedy and further functions. */
export function FindingRow({ finding, isEvidence = false }: { finding: Finding; isEvidence?: boolean }) {
  const { state, now, refresh, notify } = usePage();
  const { id, kind, title, summary, remedy, other_functions: others } = finding;
  const isDismissed = finding.state === 'dismissed';
  const toggle = () =>
    setDismissed(id, !isDismissed, { tenant: finding.tenant ?? state.tenant }).then(
      () => {
        notify(isDismissed ? 'Restored' : 'Dismissed. To restore it, open the history');
        refresh();
      },
      (error: unknown) => notify(`Not ${isDismissed ? 'restored' : 'dismissed'}: ${messageOf(error)}`),
    );
  const end =
    finding.state === 'resolved' && finding.resolved_ms
      ? `, resolved ${momentText(finding.resolved_ms, now)}`
      : isDismissed
        ? ', dismissed'
        : '';
  const text = (
    <>
      {finding.tenant && `${finding.tenant}: `}
      <b>{title}</b> <Sentence text={summary} name={finding.function} />
    </>
  );
  return (
    <li className={`finding ${finding.state}`}>
      <span className={`badge ${kind}`}>{KINDS[kind] ?? kind}</span>
      <div className="finding-text">
        <p>{isEvidence ? text : <StateLink to={evidenceState(state, finding)}>{text}</StateLink>}</p>
        {isEvidence && finding.evidence.basis && <p className="muted">{finding.evidence.basis}</p>}
        {isEvidence && others.length > 0 && <p className="muted">Also: {others.map(shortName).join(', ')}</p>}
        {isEvidence && remedy && <p>{remedy}</p>}
      </div>
      <span className="finding-time muted">
        since {momentText(finding.since_ms, now)}
        {end}
      </span>
      <span className="finding-cost">{finding.cost_text}</span>
      <span className="finding-action">
        {finding.state !== 'resolved' && (
          <button
            type="button"
            className="button quiet"
            aria-label={`${isDismissed ? 'Restore' : 'Dismiss'}: ${kind} of ${title}`}
            onClick={() => void toggle()}
          >
            {isDismissed ? 'Restore' : 'Dismiss'}
          </button>
        )}
      </span>
    </li>
  );
}
