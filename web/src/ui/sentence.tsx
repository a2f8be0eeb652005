// A sentence of the server in which the name of a function stands out, without its path.

import { shortName } from '../flame/draw';

export function Sentence({ text, name }: { text: string; name: string }) {
  const at = name ? text.indexOf(name) : -1;
  if (at < 0) return text;
  return (
    <>
      {text.slice(0, at)}
      <code title={name}>{shortName(name)}</code>
      {text.slice(at + name.length)}
    </>
  );
}
