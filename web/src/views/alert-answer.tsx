// What the profiles show of the service that one of the team's own alerts is about. A link in that alert leads here.

import { get } from '../data/api';
import { usePage } from '../data/state';
import { useQuery } from '../data/use-query';
import type * as wire from '../data/wire';
import { Notice } from '../ui/notice';

export function AlertAnswer() {
  const { state, update } = usePage();
  const { alert: labels, tenant } = state;
  const { data, error, retry } = useQuery('the alert', `alert|${tenant}|${labels}`, (signal) =>
    get<wire.AlertExplanation>('api/v1/findings/explanation', { labels }, { tenant, signal }),
  );
  if (error)
    return (
      <Notice title="Your alert could not be explained" line action={{ text: 'Load again', run: retry }}>
        {error}
      </Notice>
    );
  if (!data) return null;
  const { service, finding, text } = data;
  const open = () => update({ alert: '', service, finding, view: finding ? 'finding' : 'overview' });
  const action = { text: finding ? 'Open the finding' : 'Open the service', run: open };
  return (
    <Notice title="Your alert" line action={service ? action : undefined}>
      {text}
    </Notice>
  );
}
