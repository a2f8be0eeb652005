// Chooses the time range, from presets or in two fields, and the time zone of the whole page.

import { useEffect, useRef, useState } from 'react';
import { setSetting, useSetting } from '../data/settings';
import { usePage } from '../data/state';
import {
  dateTime,
  describeRange,
  isAbsolute,
  parseTime,
  PRESETS,
  rangeProblem,
  zoneName,
  type Range,
} from '../data/time';
import { readRange } from '../data/typed-times';
import { messageOf } from '../data/use-query';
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

/** The content of a field: what the user has typed, or else the time of the link. */
interface Field {
  time: string;
  isTyped: boolean;
}

const textOf = ({ time, isTyped }: Field): string => (!isTyped && isAbsolute(time) ? dateTime(Number(time)) : time);

function Custom({ value, now, apply }: { value: Range; now: number; apply: (range: Range) => void }) {
  const { tenant } = usePage().state;
  const zone = useSetting('zone');
  const [from, setFrom] = useState<Field>({ time: value.from, isTyped: false });
  const [until, setUntil] = useState<Field>({ time: value.until, isTyped: false });
  const [problem, setProblem] = useState<string | null>(null);
  const reading = useRef<AbortController | null>(null);
  useEffect(() => () => reading.current?.abort(), []);
  const edit = (setField: (field: Field) => void, time: string) => {
    reading.current?.abort();
    setProblem(null);
    setField({ time, isTyped: true });
  };
  /** Has the server read the fields in the present zone. An edit, or closing the menu, discards the answer. */
  const read = (onRead: (range: Range) => void) => {
    reading.current?.abort();
    reading.current = new AbortController();
    const { signal } = reading.current;
    readRange({ from: from.time, until: until.time }, now, { tenant, signal }).then(
      (range) => !signal.aborted && onRead(range),
      (error: unknown) => !signal.aborted && setProblem(messageOf(error)),
    );
  };
  const submit = (range: Range) => {
    const found = rangeProblem(range.from, range.until, now);
    setProblem(found);
    if (!found) apply(range);
  };
  /** When the zone changes, the fields are rewritten so that they mean the same moments. */
  const change = (next: string) => {
    read((range) => {
      setFrom({ time: range.from, isTyped: false });
      setUntil({ time: range.until, isTyped: false });
    });
    setSetting('zone', next === 'utc' ? 'utc' : '');
  };
  return (
    <form
      className="custom"
      onSubmit={(event) => {
        event.preventDefault();
        read(submit);
      }}
    >
      <label>
        From
        <input
          className="input"
          value={textOf(from)}
          spellCheck={false}
          onChange={(event) => edit(setFrom, event.target.value)}
        />
      </label>
      <label>
        To
        <input
          className="input"
          value={textOf(until)}
          spellCheck={false}
          onChange={(event) => edit(setUntil, event.target.value)}
        />
      </label>
      {problem && (
        <p className="problem" role="alert">
          {problem}
        </p>
      )}
      <button type="submit" className="button primary">
        Apply
      </button>
      <p className="hint examples">
        <span>2026-11-23 08:30</span>, <span>yesterday 14:00</span>, <span>now-90m</span>
      </p>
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
