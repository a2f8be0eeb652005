// Decides which cards of an overview are in trouble, in which order they come, and where their bands are.

import type { Finding } from '../../data/findings';
import { kindOf, type Kind } from '../../data/kinds';
import { isHarmless, type KindOverview, type Lead, type Overview } from '../../data/overview';
import type { Instants } from '../../data/time';

export interface Card {
  kind: KindOverview;
  /** `explained` means that more work or a warm-up explains what is unusual. */
  tone: 'calm' | 'explained' | 'fault';
  /** Whether the measurement keeps growing, so that it has no usual level. */
  isGrowing: boolean;
  /** Whether all that was unusual ended within the range. */
  isOver: boolean;
  /** The periods that the chart marks. */
  bands: Instants[];
  /** The leads about this measurement. */
  leads: Lead[];
}

/** Whether the server has found an unusual period in the measurement, or functions that grew. */
export const isUnusual = ({ deviations, grown }: KindOverview): boolean => deviations.length + grown.length > 0;

function isLeakIn({ to }: KindOverview, finding: Finding, kinds: readonly Kind[]): boolean {
  const measurement = kindOf(kinds, finding.profile_type)?.name ?? finding.profile_type;
  return finding.kind === 'leak' && measurement === to.kind && finding.since_ms < to.until_ms;
}

/** Steady growth and the rise of one pod are no deviation of the service's series, so their band is their own time. */
function listBands({ deviations, to }: KindOverview, faults: Lead[], leaks: Finding[]): Instants[] {
  if (leaks.length > 0) {
    const start = Math.min(...leaks.map(({ since_ms: since }) => since));
    const end = Math.max(...leaks.map(({ resolved_ms: resolved }) => resolved ?? Infinity));
    return [{ start: Math.max(start, to.from_ms), end: Math.min(end, to.until_ms) }];
  }
  if (deviations.length > 0) return deviations.map(({ from_ms: start, until_ms: end }) => ({ start, end }));
  return faults.flatMap((lead) => (lead.since_ms ? [{ start: lead.since_ms, end: lead.to.until_ms }] : []));
}

function cardOf(kind: KindOverview, overview: Overview, kinds: readonly Kind[]): Card {
  const leads = overview.leads.filter(({ to }) => to.kind === kind.to.kind);
  const faults = leads.filter((lead) => !isHarmless(lead));
  const leaks = overview.findings.filter((finding) => isLeakIn(kind, finding, kinds));
  const isGrowing = leaks.length > 0 || faults.some((lead) => lead.kind === 'growth');
  const isOver = leaks.length === 0 && leads.length > 0 && leads.every((lead) => lead.ended_ms);
  const card = { kind, isGrowing, isOver, leads };
  if (!isGrowing && !isUnusual(kind)) return { ...card, tone: 'calm', bands: [] };

  const hasOnlyAdvice = overview.findings.every((finding) => finding.kind === 'advice');
  const isExplained = faults.length === 0 && hasOnlyAdvice && overview.leads.some(isHarmless);
  return { ...card, tone: isExplained ? 'explained' : 'fault', bands: listBands(kind, faults, leaks) };
}

const rankOf = ({ tone, isGrowing }: Card) => (isGrowing ? 0 : { fault: 1, explained: 2, calm: 3 }[tone]);

/** Returns a card for each measurement that has profiles. Leaks come first, and then the other faults. */
export function listCards(overview: Overview, kinds: readonly Kind[]): Card[] {
  const sent = overview.kinds.filter(({ total }) => total.profiles > 0);
  const cards = sent.map((kind) => cardOf(kind, overview, kinds));
  return cards.sort((a, b) => rankOf(a) - rankOf(b));
}
