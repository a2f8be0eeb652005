// The label filter: a text such as `version="2.4.0", region=~"eu.*"`, with completion of names, operators and values.

import {
  useEffect,
  useId,
  useMemo,
  useRef,
  useState,
  type InputHTMLAttributes,
  type KeyboardEvent,
  type RefObject,
} from 'react';
import { labelNames, labelValues } from '../data/api';
import { filterNames } from '../data/filter';
import { ALL, formatMatcher, parseMatchers, quote, selector, wantedAt, type Wanted } from '../data/selector';
import type { Instants } from '../data/time';
import { useQuery } from '../data/use-query';
import { ListBox } from './virtual-list';

interface Props {
  value: string;
  service: string;
  tenant: string;
  range: Instants;
  id?: string;
  label?: string;
  apply: (filter: string) => void;
}

const OPERATORS = ['=', '!=', '=~', '!~'];
const SUGGESTIONS_MAX = 2000;

/**
 * Returns the text that a chosen completion inserts. A name is followed by `=`, so that its values are offered next.
 */
function completionText({ kind }: Wanted, chosen: string): string {
  if (kind === 'op') return chosen;
  if (kind === 'value') return quote(chosen);
  const isPlainName = /^[a-zA-Z_]\w*$/.test(chosen);
  return `${isPlainName ? chosen : quote(chosen)}=`;
}

interface SuggestionsProps {
  id: string;
  wanted: Wanted;
  found: readonly string[];
  active: number;
  take: (index: number) => void;
}

function Suggestions({ id, wanted, found, active, take }: SuggestionsProps) {
  const title = wanted.kind === 'value' ? `Values of ${wanted.name}` : { name: 'Labels', op: 'Operators' }[wanted.kind];
  return (
    <div className="panel left">
      <p className="panel-title">{title}</p>
      <ListBox
        id={id}
        label="Suggestions"
        count={found.length}
        rowHeight={28}
        active={active}
        choose={take}
        isSelected={(index) => index === active}
        row={(index) => <span className="option-text">{found[index]}</span>}
      />
    </div>
  );
}

/** Holds the text that the user is editing and its completions, and applies the text if it is valid. */
function useFilterEditor({ value, service, tenant, range, apply }: Props, input: RefObject<HTMLInputElement | null>) {
  const [text, setText] = useState(value);
  const [cursor, setCursor] = useState(0);
  const [focused, setFocused] = useState(false);
  const [open, setOpen] = useState(false);
  const [active, setActive] = useState(-1);
  useEffect(() => setText(value), [value]);

  const wanted = useMemo(() => wantedAt(text, cursor), [text, cursor]);
  const options = useOptions(focused ? wanted : null, service, tenant, range);
  const prefix = wanted.kind === 'op' ? '' : wanted.prefix;
  const found = useMemo(() => filterNames(options, prefix).slice(0, SUGGESTIONS_MAX), [options, prefix]);
  const parsed = useMemo(() => parseMatchers(text), [text]);
  /** The text that the user tried to apply, but that is invalid. */
  const [refused, setRefused] = useState('');
  const error = 'error' in parsed && (!focused || refused === text) ? parsed.error : null;

  const commit = (next: string) => {
    const result = parseMatchers(next);
    if ('error' in result) {
      setRefused(next);
      return;
    }
    const clean = result.matchers.map(formatMatcher).join(', ');
    setText(clean);
    if (clean !== value) apply(clean);
  };
  const take = (index: number) => {
    const chosen = found[index];
    if (chosen === undefined) return;
    const put = completionText(wanted, chosen);
    const next = text.slice(0, wanted.from) + put + text.slice(wanted.to);
    const at = wanted.from + put.length;
    setText(next);
    setCursor(at);
    setActive(-1);
    requestAnimationFrame(() => input.current?.setSelectionRange(at, at));
    if (wanted.kind === 'value') {
      setOpen(false);
      commit(next);
    }
  };
  const shown = open && focused && found.length > 0;
  const onKeyDown = (event: KeyboardEvent) => {
    if (event.key === 'ArrowDown' || event.key === 'ArrowUp') {
      event.preventDefault();
      setOpen(true);
      setActive(Math.max(-1, Math.min(found.length - 1, active + (event.key === 'ArrowDown' ? 1 : -1))));
    } else if ((event.key === 'Enter' || event.key === 'Tab') && shown && active >= 0) {
      event.preventDefault();
      take(active);
    } else if (event.key === 'Enter') {
      setOpen(false);
      commit(text);
    } else if (event.key === 'Escape' && open) {
      event.stopPropagation();
      setOpen(false);
    }
  };
  const handlers: InputHTMLAttributes<HTMLInputElement> = {
    onKeyDown,
    onFocus: () => {
      setFocused(true);
      setOpen(true);
    },
    onBlur: () => {
      setFocused(false);
      setOpen(false);
      commit(text);
    },
    onSelect: (event) => setCursor(event.currentTarget.selectionStart ?? 0),
    onChange: (event) => {
      setText(event.target.value);
      setCursor(event.target.selectionStart ?? event.target.value.length);
      setOpen(true);
      setActive(-1);
    },
  };
  const clear = () => {
    setText('');
    apply('');
  };
  return { text, error, handlers, clear, suggestions: shown ? { wanted, found, active, take } : null };
}

export function LabelFilter(props: Props) {
  const { id, label = 'Label filter' } = props;
  const input = useRef<HTMLInputElement>(null);
  const list = useId();
  const { text, error, handlers, clear, suggestions } = useFilterEditor(props, input);
  return (
    <div className={`filter ${error ? 'wrong' : ''}`}>
      <input
        ref={input}
        id={id}
        role="combobox"
        aria-label={label}
        aria-expanded={suggestions !== null}
        aria-controls={suggestions ? list : undefined}
        aria-autocomplete="list"
        aria-activedescendant={suggestions && suggestions.active >= 0 ? `${list}-${suggestions.active}` : undefined}
        aria-invalid={error !== null}
        aria-description={error ?? undefined}
        title={error ?? undefined}
        placeholder="Filter, e.g. version=2.4.0"
        spellCheck={false}
        autoComplete="off"
        autoCapitalize="off"
        value={text}
        {...handlers}
      />
      {text && (
        <button type="button" className="clear" aria-label="Clear the filter" onClick={clear}>
          ×
        </button>
      )}
      {error && !suggestions && (
        <p className="panel left problem" role="alert">
          {error}
        </p>
      )}
      {suggestions && <Suggestions id={list} {...suggestions} />}
    </div>
  );
}

const NONE: string[] = [];

/** Loads the completions for the position of the cursor. The values of a label are only those of the chosen service. */
function useOptions(wanted: Wanted | null, service: string, tenant: string, range: Instants): string[] {
  const matchers = service ? [selector(service, '')] : [];
  // The range is rounded to minutes, so that typing does not repeat the query.
  const span = `${Math.floor(range.start / 6e4)}-${Math.floor(range.end / 6e4)}`;
  const names = useQuery('labels', wanted?.kind === 'name' ? `names|${tenant}|${service}|${span}` : null, (signal) =>
    labelNames(matchers, range, { tenant, signal }),
  );
  const name = wanted?.kind === 'value' ? wanted.name : '';
  const values = useQuery('label values', name ? `values|${tenant}|${service}|${name}|${span}` : null, (signal) =>
    labelValues(name, matchers, range, { tenant, signal }),
  );
  if (!wanted) return NONE;
  if (wanted.kind === 'op') return OPERATORS;
  return (
    (wanted.kind === 'name' ? names.data?.filter((each) => each !== 'service_name' || service === ALL) : values.data) ??
    NONE
  );
}
