// The page of one finding, to which lists and messages link (docs/web.md#the-page-of-a-finding).

import { measuredFunction, useFinding, type NamedFinding } from '../data/finding-page';
import { harmOf, type Finding } from '../data/findings';
import { usePage } from '../data/state';
import { shortName } from '../flame/draw';
import type { Theme } from '../flame/color';
import { barred } from '../ui/access';
import { classNames } from '../ui/class-names';
import { GraphState } from '../ui/graph-state';
import { Notice } from '../ui/notice';
import { Sentence } from '../ui/sentence';
import { CostChart } from './finding/chart';
import { Events } from './finding/events';
import { Head, splitSummary } from './finding/head';
import { Pods } from './finding/pods';
import { Stacks } from './finding/stacks';
import { useEvidence } from './finding/use-evidence';

export function FindingPage({ theme }: { theme: Theme }) {
  const { state, update } = usePage();
  const answer = useFinding();
  const refused = answer.error && barred(answer.code, answer.error);
  if (refused) return refused;
  const finding = answer.data?.finding;
  const showAll = () => update({ view: 'services', service: '', findings: 'all', from: 'now-7d', until: 'now' });
  return (
    <GraphState query={answer}>
      {answer.data && finding && (
        // Another finding must not begin with the charts of this one.
        <Parts
          key={`${state.tenant} ${finding.service} ${finding.id}`}
          {...answer.data}
          finding={finding}
          theme={theme}
        />
      )}
      {answer.data && !finding && (
        <Notice title="This finding does not exist" action={{ text: 'Show all findings', run: showAll }}>
          It may have expired, have been deleted with its profiles, or belong to another tenant.
        </Notice>
      )}
    </GraphState>
  );
}

function Parts({ finding, partners, priceNote, theme }: NamedFinding & { finding: Finding; theme: Theme }) {
  const evidence = useEvidence(finding);
  const { data, error, cancelled } = evidence.answer;
  // The chart waits for the stacks, because they show whether the profiles have a function of that name.
  const focus = data?.focus ?? (error || cancelled ? measuredFunction(finding) : null);
  const tones = { harm: harmOf(finding) !== undefined, over: finding.state !== 'open' };
  return (
    <div className={classNames('finding-parts', tones)}>
      <Head finding={finding} partners={partners} place={finding.place ?? evidence.places.get(finding.function)} />
      <CostChart finding={finding} focus={focus} theme={theme} />
      <Stacks finding={finding} evidence={evidence} theme={theme} />
      <div className="finding-columns">
        <Pods finding={finding} focus={focus} />
        <Events finding={finding} />
      </div>
      <Details finding={finding} priceNote={priceNote} />
    </div>
  );
}

function Details({ finding, priceNote }: { finding: Finding; priceNote: string }) {
  const { other_functions: others, evidence, cost_text: cost } = finding;
  const texts = [
    splitSummary(finding).rest,
    others.length > 0 && `Other functions that are involved: ${others.map(shortName).join(', ')}.`,
    evidence.basis,
    cost && priceNote,
  ].filter((text) => typeof text === 'string' && text !== '') as string[];
  if (texts.length === 0) return null;
  return (
    <details className="card finding-statistics">
      <summary>Details and statistics</summary>
      {texts.map((text) => (
        <p key={text}>
          <Sentence text={text} name={finding.function} />
        </p>
      ))}
    </details>
  );
}
