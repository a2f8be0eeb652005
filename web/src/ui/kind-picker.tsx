// Chooses a kind of measurement. Each kind has one entry, however many stored types it covers.

import { kindLabel, kindOf, type Kind } from '../data/kinds';
import { Picker } from './picker';

const SAMPLES_OF: Record<string, RegExp | undefined> = {
  cpu: /cpu[:_-]samples?:count/,
  wall: /wall[:_-]samples?:count/,
};

interface Props {
  label: string;
  kinds: readonly Kind[];
  /** Any type id of the chosen kind. */
  value: string;
  align?: 'left' | 'right';
  loading?: boolean;
  choose: (id: string) => void;
}

export function KindPicker({ kinds, value, ...rest }: Props) {
  // A count of samples says nothing more than the time that they add up to.
  const isRepeated = ({ id, types }: Kind) =>
    !types.includes(value) && kinds.some(({ name }) => SAMPLES_OF[name]?.test(id));
  // The note is the name that `-t` accepts on the command line.
  return (
    <Picker
      {...rest}
      id="type"
      shortcut="t"
      placeholder="choose"
      value={kindOf(kinds, value)?.id ?? value}
      options={kinds.filter((kind) => !isRepeated(kind)).map(({ id }) => id)}
      text={(id) => kindLabel(kinds, id)}
      note={(id) => kindOf(kinds, id)?.name ?? ''}
    />
  );
}
