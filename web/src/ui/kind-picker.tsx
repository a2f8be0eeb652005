// Chooses a kind of measurement. Each kind has one entry, however many stored types it covers.

import { kindLabel, kindOf, type Kind } from '../data/kinds';
import { Picker } from './picker';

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
  // The note is the name that `-t` accepts on the command line.
  return <Picker {...rest} id="type" shortcut="t" placeholder="choose" value={kindOf(kinds, value)?.id ?? value} options={kinds.map(({ id }) => id)} text={(id) => kindLabel(kinds, id)} note={(id) => kindOf(kinds, id)?.name ?? ''} />;
}
