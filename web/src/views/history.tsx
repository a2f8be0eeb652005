// The history of the chosen range as a timeline: a bar for each finding, and a tick for each release and rollback.

import { Fragment, useMemo, useState, type CSSProperties } from 'react';
import { findingState, releaseState, VERDICTS, type Finding, type JudgedRelease } from '../data/findings';
import { usePage } from '../data/state';
import { momentText, type Instants } from '../data/time';
import { formatCount } from '../data/units';
import { shortName, withoutArguments } from '../flame/draw';
import { axisTimes } from '../ui/axis';
import { HARMS } from '../ui/cause-row';
import { classNames } from '../ui/class-names';
import { DismissButton } from '../ui/dismiss-button';
import { KINDS, qualifierOf, timeText } from '../ui/finding-row';
import { PageLink } from '../ui/page-link';
import { StateLink } from '../ui/state-link';
import { listAxisTimes, listLanes, periodsWithin, type Lane } from './history/lanes';
import { useRollbacks } from './history/rollbacks';

/** How many services are shown at first, and how many a click adds. */
const LANES = 30;
/** This many times fit on the axis of a phone. */
const AXIS_TIMES = 5;
/** A time that is closer to an end of the axis would be cut off, in percent of the range. */
const EDGE = 7;
const DAY_MS = 8.64e7;

/** Returns the place of a time in the range, from 0 to 100. */
const percentOf = (time: number, { start, end }: Instants): number =>
  Math.min(100, Math.max(0, (100 * (time - start)) / (end - start)));

const leftOf = (time: number, range: Instants): CSSProperties => ({ left: `${percentOf(time, range)}%` });

interface Props {
  findings: Finding[];
  releases: JudgedRelease[];
  range: Instants;
}

export function History({ findings, releases, range }: Props) {
  const { now } = usePage();
  const [count, setCount] = useState(LANES);
  const lanes = useMemo(() => listLanes(findings, releases, range, now), [findings, releases, range, now]);
  const times = listAxisTimes(range, AXIS_TIMES).filter((time) => Math.abs(percentOf(time, range) - 50) < 50 - EDGE);
  const texts = axisTimes(times, range, now);
  return (
    <div className="history" role="group" aria-label="Timeline">
      <div className="history-row history-axis">
        <span className="history-label">
          {range.end - range.start < DAY_MS && (
            <PageLink className="finding-link" patch={{ from: 'now-24h', until: 'now' }}>
              Show the last 24 hours
            </PageLink>
          )}
        </span>
        <span className="history-track">
          {times.map((time, i) => (
            <small key={time} style={leftOf(time, range)}>
              {texts[i]}
            </small>
          ))}
        </span>
      </div>
      {lanes.slice(0, count).map((lane) => (
        <Fragment key={`${lane.tenant} ${lane.service}`}>
          <ServiceRow lane={lane} releases={releases} range={range} />
          {lane.findings.map((finding, i) => (
            <BarRow key={finding.id || i} finding={finding} releases={lane.releases} range={range} />
          ))}
        </Fragment>
      ))}
      {lanes.length > count && (
        <button type="button" className="more-values" onClick={() => setCount(count + LANES)}>
          {formatCount(lanes.length - count)} more services
        </button>
      )}
    </div>
  );
}

/** A version is written beside its tick if the next one is at least this far away, in percent of the range. */
const ROOM_FOR_NAME = 14;

function ServiceRow({ lane, releases, range }: { lane: Lane; releases: JudgedRelease[]; range: Instants }) {
  const { state, now } = usePage();
  const { service, tenant } = lane;
  const ofReleases = lane.releases.map((release) => {
    const { version, verdict, since_ms: at } = release;
    const text = `Release ${version} of ${service} at ${momentText(at, now)}: ${VERDICTS[verdict] ?? verdict}`;
    return { at, version, text, tone: verdict, to: releaseState(state, release) };
  });
  const ofRollbacks = useRollbacks(lane, releases, range).map(({ release, at }) => {
    const text = `Rollback of ${service} from ${release.version} to ${release.previous_version} at ${momentText(at, now)}`;
    return { at, version: `↩ ${release.previous_version}`, text, tone: 'rollback', to: null };
  });
  const ticks = [...ofReleases, ...ofRollbacks].sort((a, b) => a.at - b.at);
  const places = ticks.map(({ at }) => percentOf(at, range));
  const drawTick = ({ at, version, text, tone, to }: (typeof ticks)[number], i: number) => {
    const hasRoomAfter = (places[i + 1] ?? 100) - places[i] >= ROOM_FOR_NAME;
    // The tick before it has its name on this side too, so both must fit.
    const hasRoomBefore = places[i] - (places[i - 1] ?? -ROOM_FOR_NAME) >= 2 * ROOM_FOR_NAME;
    const name = (hasRoomAfter || hasRoomBefore) && <small className={hasRoomAfter ? '' : 'before'}>{version}</small>;
    return (
      <span key={text} className={`history-release ${tone}`} style={leftOf(at, range)}>
        {to ? (
          <StateLink to={to} className="" label={text}>
            {name}
          </StateLink>
        ) : (
          <span role="img" aria-label={text} title={text}>
            {name}
          </span>
        )}
      </span>
    );
  };
  return (
    <div className="history-row history-service">
      <h3 className="history-label">
        {service} <small>{tenant}</small>
      </h3>
      <span className="history-track">{ticks.map(drawTick)}</span>
    </div>
  );
}

function BarRow({ finding, releases, range }: { finding: Finding; releases: JudgedRelease[]; range: Instants }) {
  const { state, now } = usePage();
  const { kind, harm, function: name } = finding;
  const widthOf = ({ start, end }: Instants) => `${percentOf(end, range) - percentOf(start, range)}%`;
  return (
    <div className={classNames(`history-finding ${kind} ${finding.state}`, { harm: Boolean(harm) })}>
      <StateLink to={findingState(state, finding)} className="history-row">
        <span className="history-label">
          <span className="badge">{harm ? HARMS[harm] : (KINDS[kind] ?? kind)}</span>
          <span>
            {name && <code title={name}>{withoutArguments(shortName(name))}</code>}{' '}
            <small>{qualifierOf(finding)}</small>{' '}
            <span className="history-change">{finding.change || finding.summary}</span>
          </span>
        </span>
        <span className="history-track">
          {releases.map(({ version, since_ms: since }) => (
            <i key={version} className="history-line" style={leftOf(since, range)} />
          ))}
          {periodsWithin(finding, range, now).map((period) => (
            <i
              key={period.start}
              className="history-bar"
              style={{ ...leftOf(period.start, range), width: widthOf(period) }}
            />
          ))}
        </span>
        <small className="history-time">{timeText(finding, now)}</small>
      </StateLink>
      <span className="history-action">
        <DismissButton finding={finding} />
      </span>
    </div>
  );
}
