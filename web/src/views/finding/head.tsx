// The top of a finding's page: what it is, its state and harm, its figures, and what the user can do about it.

import { useState } from 'react';
import { reasonText } from '../../data/dismissals';
import { evidenceState } from '../../data/finding-page';
import { findingState, isFault, type Finding, type Harm } from '../../data/findings';
import type { Place } from '../../data/readings';
import { useSetting } from '../../data/settings';
import { sourceLink } from '../../data/sources';
import { usePage } from '../../data/state';
import { momentText } from '../../data/time';
import { shortName, withoutArguments } from '../../flame/draw';
import { Refresh } from '../../shell/refresh';
import { DismissButton } from '../../ui/dismiss-button';
import { KINDS, qualifierOf, timeText } from '../../ui/finding-row';
import { fileLine } from '../../ui/name';
import { Sentence } from '../../ui/sentence';
import { SourceDialog } from '../../ui/source-dialog';
import { StateLink } from '../../ui/state-link';

const STATES: Record<Finding['state'], string> = { open: 'Open', resolved: 'Resolved', dismissed: 'Dismissed' };

/** The words for harm that goes on, and for harm that is over. */
const HARMS: Record<Harm, [string, string]> = {
  restarts: ['processes keep dying', 'processes kept dying'],
  pile_up: ['requests pile up', 'requests piled up'],
  exhaustion: ['resources run out', 'resources were running out'],
};

/** Splits the summary after the sentence that names the function. Only that of an incident has whole sentences. */
export function splitSummary({ kind, title, summary, function: name }: Finding): { first: string; rest: string } {
  if (kind === 'regression') return { first: `${summary}.`, rest: '' };
  if (kind !== 'incident' && kind !== 'restarts') return { first: `${title} ${summary}.`, rest: '' };
  const end = (name && summary.indexOf('. ', summary.indexOf(name)) + 1) || summary.length;
  return { first: summary.slice(0, end), rest: summary.slice(end).trim() };
}

interface Props {
  finding: Finding;
  partners: Finding[];
  place: Place | undefined;
}

export function Head({ finding, partners, place }: Props) {
  const { state, now } = usePage();
  const { kind, service, function: name, harm, change, cost_text: cost, remedy, dismissal } = finding;
  const isOver = typeof finding.resolved_ms === 'number';
  return (
    <section className="card finding-head" aria-label="Finding">
      <h1>
        {KINDS[kind] ?? kind} in {service} <small>{qualifierOf(finding)}</small>
      </h1>
      <div className="finding-actions">
        <DismissButton finding={finding} className="button" />
        <StateLink to={evidenceState(state, finding)} className="button">
          {finding.evidence.baseline ? 'Open in Compare' : 'Open in Explore'}
        </StateLink>
        <Refresh isLive isCompact />
      </div>
      <p className="finding-state" role="status">
        <span className={isFault(finding) ? 'badge fault' : 'badge'}>
          {finding.id ? STATES[finding.state] : 'Not stored'}
        </span>
        {harm && <b className="finding-harm">Harm: {HARMS[harm]?.[Number(isOver)] ?? harm}</b>}
        <span className="muted">
          {timeText(finding, now)}
          {!finding.id && `, as of ${momentText(finding.seen_ms, now)}`}
          {reasonText(dismissal?.by, dismissal?.reason)}
        </span>
      </p>
      <p className="finding-figures">
        <b>{change}</b> <span className="muted">{cost}</span>
      </p>
      <p>
        <Sentence text={splitSummary(finding).first} name={name} />
      </p>
      {remedy && <p>{remedy}</p>}
      {name && place && <SourceLine name={name} place={place} />}
      {partners.map((partner) => (
        <p key={partner.id} className="muted">
          {finding.replaces?.includes(partner.id) ? 'It explains ' : 'It is explained by '}
          <StateLink to={findingState(state, partner)}>
            the {partner.kind} in {partner.title}
          </StateLink>
          , {timeText(partner, now)}.
        </p>
      ))}
    </section>
  );
}

/** Without a template for links to the user's code, a dialog asks for one. */
function SourceLine({ name, place }: { name: string; place: Place }) {
  const link = sourceLink(useSetting('source'), name, place);
  const [isAsking, setAsking] = useState(false);
  return (
    <div className="finding-source">
      <code title={name}>{withoutArguments(shortName(name))}</code> <span className="muted">at</span>{' '}
      {link ? (
        <a className="link" href={link} title={place.file} target="_blank" rel="noreferrer">
          {fileLine(place)}
        </a>
      ) : (
        <button type="button" className="link" title={place.file} onClick={() => setAsking(true)}>
          {fileLine(place)}
        </button>
      )}
      {isAsking && <SourceDialog name={name} place={place} close={() => setAsking(false)} />}
    </div>
  );
}
