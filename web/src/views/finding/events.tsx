// What has happened to a finding, the newest event first.

import { reasonText } from '../../data/dismissals';
import type { Finding } from '../../data/findings';
import { usePage } from '../../data/state';
import { momentText } from '../../data/time';
import type { FindingEvent } from '../../data/wire';

/** Returns '' for an event that only a later release knows. */
export function eventText(event: FindingEvent, now: number): string {
  const { kind, by, detail, change, until_ms: until } = event;
  const figures = change ? `: ${change}` : '';
  const subject = event.is_of_service ? 'Service dismissed' : 'Dismissed';
  // The event of a finding does not say whether its later episodes were dismissed too.
  const length = until ? ` until ${momentText(until, now)}` : event.is_of_service ? ' for good' : '';
  const texts: Partial<Record<FindingEvent['kind'], string>> = {
    opened: `Opened${figures}`,
    worsened: `Became worse${figures}`,
    sent: `Sent to ${detail}${figures}`,
    alerted: `Your alert ${detail} fired${figures && `, and was answered${figures}`}`,
    dismissed: `${subject}${length}${reasonText(by, detail)}`,
    restored: by ? `Restored by ${by}` : 'The dismissal ended',
    resolved: 'Resolved',
    end_sent: `End sent to ${detail}`,
  };
  return texts[kind] ?? '';
}

export function Events({ finding }: { finding: Finding }) {
  const { now } = usePage();
  const events = (finding.events ?? []).filter((event) => eventText(event, now)).toReversed();
  if (events.length === 0) return null;
  return (
    <section className="card finding-events" aria-label="Events">
      <div className="card-head">
        <h2>Events</h2>
      </div>
      <ol>
        {events.map((event, i) => (
          <li key={i}>
            <span className="muted">{momentText(event.at_ms, now)}</span> <span>{eventText(event, now)}</span>
          </li>
        ))}
      </ol>
    </section>
  );
}
