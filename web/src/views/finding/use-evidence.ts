// Loads the stacks that show a finding, as the cost of one pod. The sides can have any number of pods, so only that
// cost can be compared.

import type { Call } from '../../data/api';
import { measuredFunction, queryOf, stacksThrough } from '../../data/finding-page';
import type { Finding } from '../../data/findings';
import { graphOf } from '../../data/graph';
import { readings } from '../../data/readings';
import { usePlaces } from '../../data/sources';
import { usePage } from '../../data/state';
import type { Source } from '../../data/tables';
import { useQuery } from '../../data/use-query';
import { isEmpty, scaled, type FlameTree } from '../../flame/tree';

export interface EvidenceStacks {
  /** The function whose stacks were kept. It is empty if the finding has none, or if no frame has its name. */
  focus: string;
  tree: FlameTree;
  unit: string;
  /** The baseline if there is one, and the profiles with the trouble. */
  lines: Source;
}

async function readStacks(finding: Finding, focus: string, maxNodes: number, call: Call): Promise<EvidenceStacks> {
  const { baseline, candidate } = finding.evidence;
  const stacks = stacksThrough(finding, focus);
  const before = baseline && { ...queryOf(finding, baseline), stacks };
  const now = { ...queryOf(finding, candidate), stacks };
  const [graph, earlier] = await Promise.all([graphOf(now, { maxNodes }, call), before && readings(before, {}, call)]);
  if (focus && isEmpty(graph.tree)) return readStacks(finding, '', maxNodes, call);

  const { per_process: perPod, value } = graph.total;
  const sides = { leftTicks: earlier ? earlier.total.per_process : perPod, rightTicks: perPod, byShare: false };
  return {
    focus,
    tree: value > 0 ? scaled(graph.tree, perPod / value) : graph.tree,
    unit: graph.unit,
    lines: { queries: before ? [before, now] : [now], narrowed: {}, sides },
  };
}

export function useEvidence(finding: Finding) {
  const { tenant, nodes } = usePage().state;
  const focus = measuredFunction(finding);
  const key = `evidence|${tenant}|${JSON.stringify([finding.profile_type, finding.evidence, focus])}|${nodes}`;
  const answer = useQuery('the flame graph', key, (signal, progress) =>
    readStacks(finding, focus, nodes, { tenant, signal, progress }),
  );
  const shown = answer.data?.lines.queries.at(-1);
  const places = usePlaces(shown ?? queryOf(finding, finding.evidence.candidate), tenant, shown !== undefined);
  return { answer, places };
}

export type Evidence = ReturnType<typeof useEvidence>;
