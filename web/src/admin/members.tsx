// The members of the cluster, their versions, and what is wrong with them.

import { SortedTable, type Column } from '../ui/sorted-table';
import { Loaded } from './loaded';
import type { MemberReport as Member, RingReport } from '../data/wire';

const Runbook = ({ page }: { page: string }) => (
  <span className="muted">
    See <code>docs/runbooks/{page}</code>
  </span>
);

const COLUMNS: Column<Member>[] = [
  { title: 'Member', value: (member) => member.id },
  {
    title: 'Health',
    value: (member) => member.health?.problem ?? null,
    show: ({ health }) =>
      health?.problem ? (
        <>
          <span className="bad">{health.problem}</span> <Runbook page={health.runbook} />
        </>
      ) : (
        'healthy'
      ),
  },
  { title: 'Roles', value: (member) => member.roles.join(', ') },
  {
    title: 'State',
    value: (member) => `${member.state.toLowerCase()}${member.read_only_since_ms ? ', read-only' : ''}`,
  },
  { title: 'Version', value: (member) => member.health?.version || null },
  { title: 'Zone', value: (member) => member.zone || null },
  { title: 'Address', value: (member) => member.address },
  { title: 'Started', unit: 'time', value: (member) => member.started_at_ms },
];

function MemberList({ members }: { members: Member[] }) {
  const healthy = members.filter((member) => !member.health?.problem);
  const versions = new Set(healthy.map((member) => member.health?.version)).size;
  return (
    <SortedTable
      title="Members"
      rows={[...members.filter((member) => member.health?.problem), ...healthy]}
      columns={COLUMNS}
      empty="No member has joined yet."
    >
      <span className={healthy.length < members.length ? 'bad' : 'muted'}>
        {healthy.length} of {members.length} healthy
      </span>
      {versions > 1 && (
        <span>
          {versions} versions run side by side. <Runbook page="processes.md#flamelakeversionsdiffer" />
        </span>
      )}
    </SortedTable>
  );
}

export const Members = () => (
  <Loaded<RingReport> path="members">{({ members }) => <MemberList members={members} />}</Loaded>
);
