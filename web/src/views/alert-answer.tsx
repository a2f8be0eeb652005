// What has changed in the service that one of the team's own alerts is about. A link in that alert leads here.

import { get } from '../data/api';
import { usePage } from '../data/state';
import { momentText } from '../data/time';
import { useQuery } from '../data/use-query';
import type * as wire from '../data/wire';
import { DestinationLink } from '../ui/leads';
import { Notice } from '../ui/notice';

export function AlertAnswer() {
  const { state, update, now } = usePage();
  const { alert: labels, since, tenant } = state;
  const { data, error, retry } = useQuery('the alert', `alert|${tenant}|${labels}|${since}`, (signal) =>
    get<wire.AlertExplanation>('api/v1/findings/explanation', { labels, since }, { tenant, signal }),
  );
  const close = () => update({ alert: '', since: '' });
  if (error)
    return (
      <Notice title="Your alert could not be explained" line action={{ text: 'Load again', run: retry }} close={close}>
        {error}
      </Notice>
    );
  if (!data) return null;
  const { service, finding, text, ranking } = data;
  const owner = data.tenant ? { tenant: data.tenant, among: tenant } : {};
  const open = () =>
    update({ ...owner, alert: '', since: '', service, finding, view: finding ? 'finding' : 'overview' });
  const action = { text: finding ? 'Open the finding' : 'Open the service', run: open };
  const title = ranking ? `Your alert at ${momentText(ranking.since_ms, now)}` : 'Your alert';
  return (
    <Notice title={title} line action={service ? action : undefined} close={close}>
      {ranking?.changes.length ? (
        <>
          What has changed in {service}:
          <ol className="ranked-changes">
            {ranking.changes.map((change) => (
              <li key={change.text}>
                <DestinationLink to={change.to} patch={owner}>
                  {change.text}
                </DestinationLink>
                {change.since_ms ? ` · since ${momentText(change.since_ms, now)}` : ''}
              </li>
            ))}
          </ol>
          {ranking.summary}
        </>
      ) : (
        text
      )}
    </Notice>
  );
}
