// The chats and Alertmanagers that a tenant has chosen for its findings.

import { useState } from 'react';
import { listReceivers, removeReceiver, testReceiver } from '../data/receivers';
import { usePage } from '../data/state';
import { messageOf, useQuery } from '../data/use-query';
import type { OwnReceiver, OwnReceiverList } from '../data/wire';
import { barred } from '../ui/access';
import { Dialog } from '../ui/dialog';
import { Notice } from '../ui/notice';
import { SortedTable, type Column } from '../ui/sorted-table';
import { ReceiverDialog } from './receivers/receiver-dialog';

const COLUMNS: Column<OwnReceiver>[] = [
  { title: 'Name', value: ({ name }) => name },
  { title: 'Format', value: ({ format }) => format },
  { title: 'Kinds', value: ({ kinds }) => kinds.join(', ') || 'default' },
  { title: 'Changed', unit: 'time', value: (receiver) => receiver.changed_at_ms },
  { title: 'By', value: (receiver) => receiver.changed_by || null },
  { title: 'State', value: ({ problem }) => (problem ? `Not in use: ${problem}` : 'In use') },
];

export function Receivers() {
  const { tenant } = usePage().state;
  const query = useQuery('the receivers', `receivers|${tenant}`, (signal) => listReceivers({ tenant, signal }));
  if (query.error)
    return (
      barred(query.code, query.error) ?? (
        <Notice tone="error" title="The receivers could not be read" action={{ text: 'Try again', run: query.retry }}>
          {query.error}
        </Notice>
      )
    );
  if (!query.data || query.stale) return null;
  return <ReceiverList key={tenant} tenant={tenant} list={query.data} reload={query.retry} />;
}

interface Outcome {
  title: string;
  text?: string;
  hasFailed?: boolean;
}

function ReceiverList({ tenant, list, reload }: { tenant: string; list: OwnReceiverList; reload: () => void }) {
  const [edited, setEdited] = useState<OwnReceiver | 'new' | null>(null);
  const [toRemove, setToRemove] = useState('');
  const [outcome, setOutcome] = useState<Outcome | null>(null);

  const test = async (name: string) => {
    setOutcome({ title: `Sending a test message to ${name}` });
    try {
      const [{ is_accepted: isAccepted, answer }] = (await testReceiver(name, { tenant })).receivers;
      const title = `${name} ${isAccepted ? 'accepted' : 'did not accept'} the test message`;
      setOutcome({ title, text: answer, hasFailed: !isAccepted });
    } catch (error) {
      setOutcome({ title: 'The test message was not sent', text: messageOf(error), hasFailed: true });
    }
  };
  const remove = async (name: string) => {
    setToRemove('');
    try {
      await removeReceiver(name, { tenant });
      setOutcome({ title: `${name} was removed` });
    } catch (error) {
      setOutcome({ title: `${name} was not removed`, text: messageOf(error), hasFailed: true });
    }
    reload();
  };
  const onSaved = (name: string) => {
    setEdited(null);
    setOutcome({ title: `${name} was saved`, text: 'Send a test message to check its URL.' });
    reload();
  };
  const actions: Column<OwnReceiver> = {
    title: 'Actions',
    value: () => '',
    show: (receiver) => (
      <span className="receiver-actions">
        <Action verb="Test" name={receiver.name} run={() => void test(receiver.name)} />
        <Action verb="Change" name={receiver.name} run={() => setEdited(receiver)} />
        <Action verb="Remove" name={receiver.name} run={() => setToRemove(receiver.name)} />
      </span>
    ),
  };
  const empty =
    list.allowed_hosts.length > 0
      ? 'Add a chat or an Alertmanager to get your findings there.'
      : 'To get your findings in a chat or an Alertmanager, ask the operator to allow its host.';
  return (
    <>
      <SortedTable title="Receivers" rows={list.receivers} columns={[...COLUMNS, actions]} empty={empty}>
        {list.allowed_hosts.length > 0 && (
          <button type="button" className="button" onClick={() => setEdited('new')}>
            Add a receiver
          </button>
        )}
      </SortedTable>
      {outcome && (
        <Notice title={outcome.title} tone={outcome.hasFailed ? 'error' : 'plain'} line>
          {outcome.text}
        </Notice>
      )}
      {edited && (
        <ReceiverDialog
          tenant={tenant}
          list={list}
          before={edited === 'new' ? undefined : edited}
          onSaved={onSaved}
          close={() => setEdited(null)}
        />
      )}
      {toRemove && (
        <Dialog title={`Remove ${toRemove}?`} close={() => setToRemove('')}>
          <div className="form receiver-form">
            <p>It gets no further findings. To add it again, you need its URL.</p>
            <div className="form-actions">
              <button type="button" className="button" onClick={() => void remove(toRemove)}>
                Remove
              </button>
            </div>
          </div>
        </Dialog>
      )}
    </>
  );
}

function Action({ verb, name, run }: { verb: string; name: string; run: () => void }) {
  return (
    <button type="button" className="button quiet" aria-label={`${verb} ${name}`} onClick={run}>
      {verb}
    </button>
  );
}
