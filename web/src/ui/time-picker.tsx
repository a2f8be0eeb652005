// Chooses the time range, from presets or in two fields, and the time zone of the whole page.

import { useState } from 'react';
import { setSetting, useSetting } from '../data/settings';
import { dateTime, describeRange, fixed, parseTime, PRESETS, rangeProblem, zoneName, type Range } from '../data/time';
import { Icon } from './icons';
import { Popover } from './popover';
import { Segmented } from './segmented';

interface Props {
  value: Range;
  now: number;
  id?: string;
  label?: string;
  align?: 'left' | 'right';
  /** The longest range that the server accepts, in milliseconds. */
  longest?: number;
  apply: (range: Range) => void;
}

export function TimePicker({
  value,
  now,
  id,
  label = 'Time',
  align = 'right',
  longest = Number.POSITIVE_INFINITY,
  apply,
}: Props) {
  useSetting('zone');
  // The reader of a shared link may be in another time zone than its sender.
  const described = describeRange(value, now);
  const text = described.includes(' – ') ? `${described} ${zoneName(parseTime(value.until, now))}` : described;
  const presets = PRESETS.filter(({ from }) => now - parseTime(from, now) <= longest);
  return (
    <Popover
      label={`${label}: ${text}`}
      id={id}
      align={align}
      shortcut="r"
      className="button picker time"
      button={
        <>
          <Icon name="clock" />
          <span className="picker-value">{text}</span>
          <Icon name="chevron" />
        </>
      }
    >
      {(close) => (
        <div className="time-panel">
          <div className="presets">
            {presets.map((preset) => (
              <button
                type="button"
                key={preset.from}
                className="option"
                aria-pressed={value.from === preset.from && value.until === 'now'}
                onClick={() => {
                  apply({ from: preset.from, until: 'now' });
                  close();
                }}
              >
                {preset.label}
              </button>
            ))}
          </div>
          <Custom
            value={value}
            now={now}
            apply={(range) => {
              apply(range);
              close();
            }}
          />
        </div>
      )}
    </Popover>
  );
}

function Custom({ value, now, apply }: { value: Range; now: number; apply: (range: Range) => void }) {
  const zone = useSetting('zone');
  const readable = (text: string) => (/^\d{13}$/.test(text) ? dateTime(Number(text)) : text);
  const [from, setFrom] = useState(readable(value.from));
  const [until, setUntil] = useState(readable(value.until));
  const problem = rangeProblem(from, until, now);
  /** When the zone changes, the fields are rewritten so that they mean the same moments. */
  const change = (next: string) => {
    const moments = [from, until].map((text) => fixed(text, now));
    setSetting('zone', next === 'utc' ? 'utc' : '');
    setFrom(readable(moments[0]));
    setUntil(readable(moments[1]));
  };
  return (
    <form
      className="custom"
      onSubmit={(event) => {
        event.preventDefault();
        // Dates become absolute times, because the reader of the link may be in another time zone.
        if (!problem) apply({ from: fixed(from, now), until: fixed(until, now) });
      }}
    >
      <label>
        From
        <input className="input" value={from} spellCheck={false} onChange={(event) => setFrom(event.target.value)} />
      </label>
      <label>
        To
        <input className="input" value={until} spellCheck={false} onChange={(event) => setUntil(event.target.value)} />
      </label>
      {problem && (
        <p className="problem" role="alert">
          {problem}
        </p>
      )}
      <button type="submit" className="button primary" disabled={problem !== null}>
        Apply
      </button>
      <p className="hint">2026-11-23 08:30, yesterday 14:00, now‑90m</p>
      <Segmented
        label="Time zone"
        value={zone === 'utc' ? 'utc' : 'local'}
        options={[
          {
            value: 'local',
            text: zone === 'utc' ? 'Local' : zoneName(now) === 'UTC' ? 'Local' : `Local, ${zoneName(now)}`,
          },
          { value: 'utc', text: 'UTC' },
        ]}
        choose={change}
      />
    </form>
  );
}
